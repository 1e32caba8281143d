package console

import (
	"slices"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

type settingList struct {
	figure[*adminv1.ListSettingsResponse]
	Rows []settingRow
}

type settingRow struct {
	*adminv1.Setting
	Uses    []settingUse
	Differs bool // the nodes use different values
}

// settingUse is a value that some nodes have from the same source.
type settingUse struct {
	Value, Source string
	Nodes         []string
}

func settingsPage(r *request) (page, error) {
	list := settingList{figure: r.figures.settings.get(r.ctx)}
	for _, s := range list.Value.GetSettings() {
		row := settingRow{Setting: s}
		for _, n := range s.Nodes {
			i := slices.IndexFunc(row.Uses, func(u settingUse) bool { return u.Value == n.Value && u.Source == n.Source })
			if i < 0 {
				i, row.Uses = len(row.Uses), append(row.Uses, settingUse{Value: n.Value, Source: n.Source})
			}
			row.Uses[i].Nodes = append(row.Uses[i].Nodes, n.NodeName)
			row.Differs = row.Differs || n.Value != row.Uses[0].Value
		}
		list.Rows = append(list.Rows, row)
	}
	return page{template: "settings", Title: "Settings", Refresh: liveRefresh, Data: list}, nil
}
