package settings

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/control/controller"
	"github.com/ringfort/ringfort/shardmap"
)

// Service implements adminv1.SettingsServer. All fields are required.
type Service struct {
	adminv1.UnimplementedSettingsServer
	Self       shardmap.Node
	Live       *Live
	Controller *controller.Controller
	// PurgeChanges purges the change history.
	PurgeChanges func(ctx context.Context, force bool) (*adminv1.PurgeHistoryResponse, error)
	// Settle waits briefly until this node acts on its current value of a setting.
	Settle func(ctx context.Context, name string)
	// AskOthers calls ListSettings on all other nodes, with a timeout.
	AskOthers func(context.Context, *adminv1.ListSettingsRequest) ([]*adminv1.ListSettingsResponse, []*adminv1.MissingNode)
}

// ListSettings implements adminv1.SettingsServer.
func (s Service) ListSettings(ctx context.Context, req *adminv1.ListSettingsRequest) (*adminv1.ListSettingsResponse, error) {
	if name := req.GetName(); name != "" {
		if err := config.CheckLiveName(name); err != nil {
			return nil, kverr.New(kverr.Invalid, "%w", err)
		}
	}
	own, m := s.local(ctx, req.GetName())
	switch {
	case req.GetLocal():
		return own, nil
	case m == nil:
		return nil, kverr.New(kverr.NotInitialized, "node %s has not joined a cluster yet", s.Self.Name)
	}
	return s.collect(ctx, req.GetName(), 0), nil
}

// SetSetting implements adminv1.SettingsServer.
func (s Service) SetSetting(ctx context.Context, req *adminv1.SetSettingRequest) (*adminv1.SetSettingResponse, error) {
	value, err := validate(req) // CS1
	if err != nil {
		return nil, kverr.New(kverr.Invalid, "%w", err)
	}
	system, err := s.Controller.Lead()
	if err != nil {
		return nil, err
	}
	m, err := system.Map(ctx)
	if err != nil {
		return nil, err
	}
	if err := config.CheckStorable(req.GetName(), m.Level()); err != nil && value != "" {
		return nil, err
	}
	if turnsHistoryOff(req.GetName(), value) { // first, so that every map with the setting has the purge
		if _, err := s.PurgeChanges(ctx, false); err != nil {
			return nil, err
		}
	}
	previous, err := system.SetSetting(ctx, req.GetName(), value)
	if err != nil {
		return nil, err
	}
	if previous != value {
		detail := fmt.Sprintf("%s from %s to %s", req.GetName(), cmp.Or(previous, "not set"), cmp.Or(value, "not set"))
		if user := access.From(ctx).Name(); user != "" {
			detail += ", by " + user
		}
		s.Controller.RecordEvent(context.WithoutCancel(ctx), system, &adminv1.Event{Kind: catalog.EventSetting, Detail: detail})
	}
	if m, err = system.AppliedMap(); err == nil {
		err = system.Publish(ctx)
	}
	if err != nil {
		return nil, kverr.New(kverr.OutcomeUnknown, "the setting was stored, but this node could not send it to the others: %w", err)
	}
	after := s.collect(ctx, req.GetName(), m.Epoch())
	return &adminv1.SetSettingResponse{Previous: previous, Setting: after.Settings[0], Missing: after.Missing}, nil
}

// turnsHistoryOff reports whether a setting also purges the change history (HF10). It does so even if the
// history is off already, because the change buffers still hold deleted values.
func turnsHistoryOff(name, value string) bool {
	keep, err := time.ParseDuration(value)
	return name == "history-keep" && err == nil && keep == 0
}

// validate returns the value to store, which is empty for a reset.
func validate(req *adminv1.SetSettingRequest) (string, error) {
	switch {
	case !req.GetRemove():
		return config.Normalize(req.GetName(), req.GetValue())
	case req.GetValue() != "":
		return "", errors.New("a request that removes a setting must not have a value")
	}
	return "", config.CheckLiveName(req.GetName())
}

// local reports one setting of this node, or all if name is empty, and the map that they come from.
func (s Service) local(ctx context.Context, name string) (*adminv1.ListSettingsResponse, *shardmap.Map) {
	cfg, m := s.Live.Refresh()
	s.Settle(ctx, name)
	report := &adminv1.ListSettingsResponse{MapEpoch: m.Epoch()}
	for _, live := range cfg.Live() {
		if name == "" || name == live.Name {
			report.Settings = append(report.Settings, &adminv1.Setting{
				Name: live.Name, Description: live.Help, DefaultValue: live.Default, ClusterValue: m.Settings()[live.Name],
				Nodes: []*adminv1.NodeSetting{{NodeId: string(s.Self.ID), NodeName: s.Self.Name, Value: live.Value, Source: string(live.Source)}},
			})
		}
	}
	return report, m
}

// collect combines the reports of all nodes. One whose map is older than minEpoch counts as missing.
func (s Service) collect(ctx context.Context, name string, minEpoch uint64) *adminv1.ListSettingsResponse {
	all, _ := s.local(ctx, name)
	reports, missing := s.AskOthers(ctx, &adminv1.ListSettingsRequest{Local: true, Name: name})
	for _, report := range reports {
		if report.GetMapEpoch() >= minEpoch {
			merge(all, report)
			continue
		}
		for _, setting := range report.GetSettings() { // only the one that was changed
			for _, n := range setting.GetNodes() {
				missing = append(missing, &adminv1.MissingNode{NodeId: n.GetNodeId(), Name: n.GetNodeName(), Reason: "it has not received the change yet"})
			}
		}
	}
	all.Missing = missing
	for _, setting := range all.Settings {
		slices.SortFunc(setting.Nodes, func(a, b *adminv1.NodeSetting) int { return strings.Compare(a.NodeName, b.NodeName) })
	}
	return all
}

// merge adds a node's report. The cluster values are those of the newest map.
func merge(all, report *adminv1.ListSettingsResponse) {
	for _, theirs := range report.GetSettings() {
		i := slices.IndexFunc(all.Settings, func(s *adminv1.Setting) bool { return s.Name == theirs.GetName() })
		if i < 0 {
			continue // a setting of a later release
		}
		all.Settings[i].Nodes = append(all.Settings[i].Nodes, theirs.GetNodes()...)
		if report.GetMapEpoch() > all.MapEpoch {
			all.Settings[i].ClusterValue = theirs.GetClusterValue()
		}
	}
	all.MapEpoch = max(all.MapEpoch, report.GetMapEpoch())
}
