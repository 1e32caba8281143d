// Package webconsole tests the pages and forms of the web console, without a browser.
//
// The tests run real nodes in one process and in virtual time; see package nodetest.
package webconsole
