package kubeload

import "testing"

func TestValuesCompressLikePods(t *testing.T) {
	if share := CompressedShare(); share < 0.25 || share > 0.5 {
		t.Errorf("a Pod compresses to %.2f of its size, want a quarter to a half", share)
	}
}
