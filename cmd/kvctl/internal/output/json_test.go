package output

import "testing"

func TestObjectsKeepTheirOrder(t *testing.T) {
	text, err := Object{{"z", 1}, {"a", Object{{"<", nil}}}, {"m", "&\n"}}.MarshalJSON()
	if want := `{"z":1,"a":{"<":null},"m":"&\n"}`; err != nil || string(text) != want {
		t.Errorf("%s, %v", text, err)
	}
}
