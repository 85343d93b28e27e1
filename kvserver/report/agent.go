package report

// OneEndpointAgent is a part of a gRPC user agent. It tells a slow member to answer
// the requests of the client itself.
const OneEndpointAgent = "muster-one-endpoint"
