package report

// OneEndpointAgent is a part of a gRPC user agent. It tells a slow member not to send the
// client to other members.
const OneEndpointAgent = "muster-one-endpoint"
