package report

import (
	"bytes"
	"fmt"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
)

// Series returns the series of one metric in the body of /metrics. Other lines need not be valid.
func Series(metrics []byte, name string) model.Vector {
	var own bytes.Buffer
	for line := range bytes.Lines(metrics) {
		if bytes.HasPrefix(line, []byte(name)) {
			fmt.Fprintf(&own, "%s\n", bytes.TrimSpace(line))
		}
	}
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(&own)
	if err != nil || families[name] == nil {
		return nil
	}
	series, _ := expfmt.ExtractSamples(&expfmt.DecodeOptions{}, families[name]) // it fails only for an unknown type
	return series
}
