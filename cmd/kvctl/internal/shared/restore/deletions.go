package restore

import (
	"slices"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// mergeDeletions keeps the credentials of deleted users revoked. The table gets the saved deletions,
// of which the cluster keeps the latest for each name. A saved user whom the cluster has deleted since
// loses its tokens, as it has lost its certificates.
func mergeDeletions(table, saved *adminv1.AccessTable) {
	users, deleted := entriesByName(table.GetUsers()), entriesByName(table.GetDeletedUsers())
	for _, user := range saved.GetUsers() {
		if deletion := deleted[user.GetName()]; deletion != nil && users[user.GetName()] == nil {
			user.Tokens = slices.DeleteFunc(user.Tokens, func(t *adminv1.AccessToken) bool { return t.GetCreatedUs() <= deletion.GetDeletedUs() })
		}
	}
	for _, deletion := range saved.GetDeletedUsers() {
		if known := deleted[deletion.GetName()]; known == nil || known.GetDeletedUs() < deletion.GetDeletedUs() {
			table.DeletedUsers = append(table.DeletedUsers, deletion)
		}
	}
	table.ForgottenDeletionUs = max(table.GetForgottenDeletionUs(), saved.GetForgottenDeletionUs())
}
