package pubsub

// generationBytes is the size at which a history discards its older generation.
const generationBytes = 512 << 10

// history remembers the channels to which this node has recently published, so that a peer can be
// told what it has missed. Messages are numbered from 1. The zero value is empty.
type history struct {
	published uint64 // the number of the latest message
	forgotten uint64 // the messages up to this one may have gone to any channel

	current, previous map[Topic]uint64 // the latest message of each channel
	currentBytes      int
	previousEnd       uint64 // the last message of the previous generation
}

func (h *history) add(channel Topic) {
	if h.current == nil || h.currentBytes >= generationBytes {
		h.forgotten = h.previousEnd
		h.previous, h.previousEnd = h.current, h.published
		h.current, h.currentBytes = make(map[Topic]uint64), 0
	}
	if h.current[channel] == 0 {
		h.currentBytes += eventOverhead + len(channel.Name)
	}
	h.published++
	h.current[channel] = h.published
}

// after returns the channels of all later messages, possibly twice, if they are still known.
func (h *history) after(message uint64) (channels []Topic, known bool) {
	if message < h.forgotten {
		return nil, false
	}
	for _, generation := range []map[Topic]uint64{h.previous, h.current} {
		for channel, latest := range generation {
			if latest > message {
				channels = append(channels, channel)
			}
		}
	}
	return channels, true
}
