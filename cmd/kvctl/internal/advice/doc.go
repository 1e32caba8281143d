// Package advice tells the user what to do about an error.
//
// An [Advisor] chooses the hint for the error that ends a command, and prints both as text or JSON.
// The functions attach a more specific hint to errors that need one.
package advice
