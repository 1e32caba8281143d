package samples

import (
	"fmt"
	"time"
)

// User is a flat row.
type User struct {
	ID          int64
	Name, Email string
	Active      bool
	Created     time.Time
}

// Order has slices, maps and pointers.
type Order struct {
	ID       int64
	Customer *User
	Lines    []Line
	Labels   map[string]string
}

// Line is a part of an [Order].
type Line struct {
	SKU, Title      string
	Quantity, Cents int
	Tags            []string
}

// Flat returns a value of about 100 bytes of JSON.
func Flat() User {
	return User{ID: 42, Name: "Ada Lovelace", Email: "ada@example.com", Active: true, Created: time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)}
}

// Nested returns a value of about 1.6 kB of JSON.
func Nested() Order {
	o := Order{ID: 7, Customer: new(Flat()), Labels: map[string]string{"channel": "web", "coupon": "SPRING", "priority": "normal"}}
	for i := range 11 {
		o.Lines = append(o.Lines, Line{
			SKU: fmt.Sprintf("SKU-%06d", i), Title: "A steel bottle of one liter with a screw cap",
			Quantity: i + 1, Cents: 1999, Tags: []string{"kitchen", "outdoor"},
		})
	}
	return o
}
