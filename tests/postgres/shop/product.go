package shop

import "fmt"

// Value is a type in which products are cached. All its fields follow from the ID and the revision, so the
// service notices a value that belongs to another key or was decoded from another type.
type Value[V any] interface {
	comparable
	at(id string, revision int64) V
	revision() int64
}

// Product is the type with which the shop began.
type Product struct {
	ID       string
	Revision int64
	Price    int64
}

func (Product) at(id string, revision int64) Product { return Product{id, revision, 100 * revision} }
func (p Product) revision() int64                    { return p.Revision }

// ChangedProduct has a further field, and another type for the price.
type ChangedProduct struct {
	ID       string
	Revision int64
	Price    string
	Visible  bool
}

func (ChangedProduct) at(id string, revision int64) ChangedProduct {
	return ChangedProduct{id, revision, fmt.Sprint(revision, ".00"), true}
}

func (p ChangedProduct) revision() int64 { return p.Revision }
