package retention

import "testing"

func TestLowest(t *testing.T) {
	type step struct {
		log     Log
		members []Member
		want    uint64
	}
	for name, tc := range map[string]struct {
		announced uint64
		steps     []step
	}{
		"a single replica needs nothing": {0, []step{{Log{10, 90}, nil, 91}}},
		"the slowest member decides": {50, []step{
			{Log{10, 90}, []Member{{2, 80}, {3, 60}}, 60},
			{Log{10, 99}, []Member{{2, 80}, {3, 95}}, 80},
		}},
		"a silent member needs what the last leader announced": {50, []step{
			{Log{10, 90}, []Member{{2, 91}, {3, 0}}, 50},
			{Log{49, 200}, []Member{{2, 201}, {3, 0}}, 50},
			{Log{49, 200}, []Member{{2, 201}, {3, 70}}, 70},
		}},
		"without an announcement it needs the whole log": {0, []step{{Log{10, 90}, []Member{{2, 91}, {3, 0}}, 11}}},
		"a removed member needs nothing": {50, []step{
			{Log{10, 90}, []Member{{2, 91}, {3, 0}}, 50},
			{Log{10, 90}, []Member{{2, 91}}, 91},
		}},
		"a new member needs the log from when it was added": {50, []step{
			{Log{10, 90}, []Member{{2, 85}}, 85},
			{Log{10, 120}, []Member{{2, 121}, {4, 0}}, 85},
		}},
		"a member beyond the log needs nothing until its snapshot begins": {50, []step{
			{Log{10, 90}, []Member{{2, 91}, {3, 0}}, 50},
			{Log{50, 200}, []Member{{2, 190}, {3, 0}}, 190},
			{Log{50, 300}, []Member{{2, 290}, {3, 0}}, 290},
			{Log{50, 300}, []Member{{2, 290}, {3, 250}}, 250},
			{Log{50, 400}, []Member{{2, 390}, {3, 0}}, 250},
		}},
	} {
		t.Run(name, func(t *testing.T) {
			needs := Inherit(tc.announced, tc.steps[0].log)
			for i, s := range tc.steps {
				if got := needs.Lowest(s.log, s.members); got != s.want {
					t.Errorf("step %d: the lowest index is %d, want %d", i+1, got, s.want)
				}
			}
		})
	}
}
