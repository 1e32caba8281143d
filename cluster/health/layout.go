package health

import (
	"fmt"
	"math"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// notableLoss is the ratio of two rates below which the advice names the loss.
const notableLoss = 0.95

// LayoutAdvice says that recent requests would be much cheaper with fewer shards. It is neither a problem
// nor a warning. Its figures are estimates, which [adminv1.LayoutAdvice] describes.
type LayoutAdvice struct {
	Shards        uint32  `json:"shards"`
	CurrentShards uint32  `json:"current_shards"`
	Gain          float64 `json:"gain"`
	CrossShard    float64 `json:"cross_shard_per_second"`
	Remaining     float64 `json:"remaining_per_second"`
	PutRatio      float64 `json:"put_ratio"`
	GetRatio      float64 `json:"get_ratio"`
	IdleNodes     uint32  `json:"idle_nodes"`

	What    string   `json:"what"`
	Price   []string `json:"price"`
	Command string   `json:"command"`
}

func layoutAdviceOf(pb *adminv1.LayoutAdvice) *LayoutAdvice {
	if pb == nil {
		return nil
	}
	hundredths := func(v float64) float64 { return math.Round(100*v) / 100 }
	a := &LayoutAdvice{
		Shards: pb.GetShards(), CurrentShards: pb.GetCurrentShards(), Gain: hundredths(pb.GetGain()),
		CrossShard: math.Round(pb.GetCrossShardPerSecond()), Remaining: math.Round(pb.GetRemainingPerSecond()),
		PutRatio: hundredths(pb.GetPutRatio()), GetRatio: hundredths(pb.GetGetRatio()), IdleNodes: pb.GetIdleNodes(),
		Command: fmt.Sprintf("kvctl cluster reshard %d", pb.GetShards()),
	}
	a.What = a.what()
	a.Price = a.price()
	return a
}

func (a *LayoutAdvice) what() string {
	shards := "1 shard"
	if a.Shards > 1 {
		shards = fmt.Sprintf("%d shards", a.Shards)
	}
	what := fmt.Sprintf("%s instead of %d would allow about %.1f times this load, as %.0f transactions per second cross shards",
		shards, a.CurrentShards, a.Gain, a.CrossShard)
	if a.Remaining > 0 {
		what += fmt.Sprintf(" and only %.0f still would", a.Remaining)
	}
	return what
}

func (a *LayoutAdvice) price() (price []string) {
	switch {
	case a.IdleNodes == 1:
		price = append(price, "1 node would hold no data")
	case a.IdleNodes > 1:
		price = append(price, fmt.Sprintf("%d nodes would hold no data", a.IdleNodes))
	}
	if a.PutRatio < notableLoss {
		price = append(price, fmt.Sprintf("the highest rate of plain puts would fall by about %.0f%%", lossPercent(a.PutRatio)))
	}
	if a.GetRatio < notableLoss {
		price = append(price, fmt.Sprintf("the highest rate of gets would fall by up to %.0f%%, unless followers serve them",
			lossPercent(a.GetRatio)))
	}
	if a.Shards == 1 {
		return append(price, "a failover would pause all keys, and a lost quorum would stop them all")
	}
	return append(price, fmt.Sprintf("a failover or a lost quorum of one shard would affect 1 in %d keys", a.Shards))
}

// lossPercent is rounded to five, because the estimate is no more precise.
func lossPercent(ratio float64) float64 { return 5 * math.Round(20*(1-ratio)) }
