package delaynet

// Ports selects the packets whose source or destination port is in a range.
type Ports struct{ First, Last int }

// AllPorts selects every packet.
var AllPorts Ports
