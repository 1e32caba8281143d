package client

import "time"

// ShardTime returns the client's estimate of the time by which keys expire. Compare [Item.Expires]
// with it rather than with this machine's clock. It sends no request.
func (c *Client) ShardTime() time.Time { return shardInstant(c.shardTime.now()) }
