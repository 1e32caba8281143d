// Package exportline writes the JSON lines of kvctl export and kvnode dump, and parses their elements.
//
// A string is one line. A collection has one line for each page:
//
//	{"key":"name","value":"Ada","ttl_ms":5000,"expires":"2030-01-31T12:00:05Z"}
//	{"db":1,"key":"jobs","list":["a",{"base64":"/w=="}],"more":true}
//	{"db":1,"key":"jobs","list":["c"],"offset":2}
//
// Earlier releases reject the lines that have fields which they do not know.
package exportline
