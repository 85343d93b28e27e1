package main

import (
	"context"
	"encoding/binary"
	"math/rand/v2"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"

	"muster/kvserver/test/benchmark/grpcload"
	"muster/kvserver/test/benchmark/kubeload"
)

// drivePuts sends the same puts as etcd's benchmark tool does, with little processor time. It returns the same
// as tools.drive.
func (c *cluster) drivePuts(ctx context.Context, total int) (rate, slow float64, err error) {
	return c.drive(ctx, grpcload.Load{Total: total, Method: pb.KV_Put_FullMethodName, Request: func(message []byte) []byte {
		var key [keySize]byte
		binary.PutVarint(key[:], rand.Int64N(keySpace))
		return appendField(appendField(message, 1, key[:]), 2, kubeload.AppendValue(make([]byte, 0, 2*valueSize), valueSize))
	}})
}

// driveRanges reads one key.
func (c *cluster) driveRanges(ctx context.Context, total int) (rate, slow float64, err error) {
	return c.drive(ctx, grpcload.Load{Total: total, Method: pb.KV_Range_FullMethodName, Least: valueSize, Request: func(message []byte) []byte {
		return appendField(message, 1, []byte(rangedKey))
	}})
}

// appendField appends a field of bytes to a message. All requests consist of such fields.
func appendField(message []byte, number protowire.Number, value []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(message, number, protowire.BytesType), value)
}

func (c *cluster) drive(ctx context.Context, load grpcload.Load) (rate, slow float64, err error) {
	id, err := theIdentity()
	if err != nil {
		return 0, 0, err
	}
	load.TLS = id.client
	load.Endpoints, load.Conns, load.Streams = c.endpoints(), manyConns, manyClients/manyConns
	result, err := load.Run(ctx)
	return result.PerSecond, float64(result.P99.Microseconds()) / 1000, err
}
