package keyhistory

import (
	"slices"

	"muster/provision/archive"
	"muster/provision/base/keyname"
	"muster/provision/snapshot/kubeobject"
)

// followed returns a key, and all that can be its containers. Which of them are depends on the layout of the
// store, and only the search shows that.
func followed(key string) []archive.Followed {
	all := []archive.Followed{{Key: key}}
	for end, c := range []byte(key) {
		if c != '/' {
			continue
		}
		layout := keyname.Layout{key[:end+1]}
		for _, name := range append(kubeobject.ParseKey(layout, key).Containers(), key) {
			k := kubeobject.ParseKey(layout, name)
			at := slices.IndexFunc(all, func(f archive.Followed) bool { return f.Key == name })
			switch {
			case !k.IsContainer():
			case at < 0:
				all = append(all, archive.Followed{Key: name, Related: contentPattern(k)})
			case all[at].Related == "":
				all[at].Related = contentPattern(k)
			}
		}
	}
	return all
}

func layoutOf(found *archive.Found, etcdPrefix string) keyname.Layout {
	var detector keyname.Detector
	for _, name := range found.Names {
		detector.See(name, true)
	}
	return detector.Layout(etcdPrefix)
}

// readerOf returns copies, which the caller may change.
func readerOf(found *archive.Found) changeReader {
	return func(key string, withRelated bool) []archive.KeyChanges {
		spans := slices.Clone(found.Keys[key])
		for i := range spans {
			spans[i].Changes = slices.Clone(spans[i].Changes)
			for j := range spans[i].Changes {
				if !withRelated {
					spans[i].Changes[j].Related = archive.Activity{}
				}
			}
		}
		return spans
	}
}

// isEnough reports whether the last edit or deletion of a key was found, from its first step on.
func (read changeReader) isEnough(layout keyname.Layout, key string) bool {
	own := read.changes(key, false)
	if len(deletions(own.Spans)) == 0 {
		return own.BeforeEdit != nil
	}
	for _, name := range append(kubeobject.ParseKey(layout, key).Containers(), key) {
		k := kubeobject.ParseKey(layout, name)
		if h := read.infer(read.changes(name, false), k); mayHaveBegunEarlier(k, h.Spans[0].Changes, h.Inferred) {
			return false
		}
	}
	return true
}

// mayHaveBegunEarlier reports whether an object may be in its deletion from the first of some changes on.
// An encrypted one does not show that. It was not, if it has been written or has got new objects since.
func mayHaveBegunEarlier(k kubeobject.Key, changes []archive.Change, encrypted bool) bool {
	end := slices.IndexFunc(changes, ends)
	if end < 0 || changes[0].Kind == archive.Created {
		return false
	}
	if end == 0 || !encrypted || !isDeletedInSteps(k) {
		return end == 0
	}
	if k.IsContainer() {
		return !slices.ContainsFunc(changes[:end], func(c archive.Change) bool { return !c.Related.LastCreation.IsZero() })
	}
	return end == 1
}
