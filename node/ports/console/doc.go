// Package console is the web console at /ui/ on the HTTP listener. docs/operate/monitoring.md describes it.
//
// Pages are rendered on the node from html/template and SVG. The script in static/ reloads the current
// page in place, submits its forms, and adds the token on a secure cluster. Nothing is loaded from other
// hosts, and the console does no work while no page is open.
//
// # Invariants
//
//   - UI1 Every request acts as its user. Figures that are cached for all viewers are shown only after
//     that user's permission has been checked, and key names are never cached.
//   - UI2 Keys, values and names are only ever text: templates escape them, and the content security
//     policy allows no inline script or style.
//   - UI3 A GET changes nothing, and no other origin can send a POST.
//   - UI4 A page loads without quorum. A figure that could not be refreshed says how old it is.
//   - UI5 A form acts on what its page showed, or not at all, and submitting it again does not repeat it.
//   - UI6 When a node dies or restarts, the charts keep its past and mark the time that they lack.
//   - UI7 What a user has typed into the editor stays there until it is saved or the user agrees to leave.
//   - UI8 No writer waits for a page: listings, searches and counts are piecewise.
//
// # Goroutines and locks
//
// A request waits for the goroutines that gather its figures. Each cached figure has a lock, which is
// held while it is refreshed. A confirmed action runs in a goroutine of the console, which [Console.Close]
// ends. The lock of their list is a leaf.
package console
