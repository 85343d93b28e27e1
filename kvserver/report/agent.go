package report

// OneEndpointAgent, as a part of a client's gRPC user agent, tells a slow member not to send the
// client to other members.
const OneEndpointAgent = "muster-one-endpoint"
