package etcdapi

import (
	"crypto/sha256"
	"errors"
	"hash"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/kvserver/internal/backup/etcdsnap"
)

// Snapshot implements etcdserverpb.MaintenanceServer. It does not ask for a
// leader: the last member that is left can still be saved.
func (s *maintenanceService) Snapshot(_ *pb.SnapshotRequest, stream pb.Maintenance_SnapshotServer) error {
	if err := s.sendSnapshot(stream); err != nil {
		return wireError(err)
	}
	return nil
}

func (s *maintenanceService) sendSnapshot(stream pb.Maintenance_SnapshotServer) (err error) {
	image, err := s.store.Image()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, image.Close()) }()
	storage := image.Version()
	database, err := etcdsnap.NewStream(stream.Context(), image)
	if err != nil {
		return err
	}
	w := &snapshotWriter{stream: stream, left: database.Size(), sum: sha256.New(), version: storage}
	if err := database.Write(w); err != nil {
		return err
	}
	// The checksum is not in the bytes that remain, as in etcd.
	return stream.Send(&pb.SnapshotResponse{Blob: w.sum.Sum(nil), Version: storage})
}

// snapshotWriter sends what is written to it.
type snapshotWriter struct {
	stream  pb.Maintenance_SnapshotServer
	left    int64
	sum     hash.Hash
	version string
}

// snapshotChunk is the largest part of a snapshot in one message. etcd has 32 KiB, and each message costs both sides a wake-up.
const snapshotChunk = 256 << 10

func (w *snapshotWriter) Write(p []byte) (int, error) {
	for chunk := range slices.Chunk(p, snapshotChunk) {
		if err := w.send(chunk); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}

func (w *snapshotWriter) send(p []byte) error {
	w.left -= int64(len(p))
	w.sum.Write(p)
	// Send has encoded the message when it returns, and nothing in this server keeps it. A copy would make the
	// garbage collector run several times during a snapshot, on the processor that is left for requests.
	response := &pb.SnapshotResponse{RemainingBytes: uint64(max(w.left, 0)), Blob: p, Version: w.version}
	return w.stream.Send(response)
}
