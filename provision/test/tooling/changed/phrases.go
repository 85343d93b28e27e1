package main

import (
	"fmt"
	"go/scanner"
	"go/token"
	"io"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// phraseWords is the least length of a part of a message. Shorter parts occur by chance.
const phraseWords = 3

var (
	// word also matches \n and \t, so that their letters do not join the next word.
	word       = regexp.MustCompile(`\\[nt]|[\pL\d]+`)
	formatVerb = regexp.MustCompile(`%[-+# \d.*\[\]]*[a-zA-Z]`)
)

// words leaves out punctuation and line breaks, which a pattern escapes and a page moves.
func words(text string) []string {
	return slices.DeleteFunc(word.FindAllString(text, -1), func(w string) bool { return w[0] == '\\' })
}

// spaced joins words so that a search finds only whole ones.
func spaced(words []string) string { return " " + strings.Join(words, " ") + " " }

// fixedTexts returns the words of each string in Go source, split where a value is inserted.
func fixedTexts(source []byte) (texts [][]string) {
	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile("", -1, len(source)), source, nil, 0)
	for _, kind, literal := s.Scan(); kind != token.EOF; _, kind, literal = s.Scan() {
		if text, err := strconv.Unquote(literal); kind == token.STRING && err == nil {
			for _, part := range formatVerb.Split(text, -1) {
				texts = append(texts, words(part))
			}
		}
	}
	return texts
}

func isTest(file string) bool {
	return strings.HasSuffix(file, "_test.go") || strings.Contains(file, "/testdata/") || strings.Contains(file, "/test/")
}

func isProduct(file string) bool { return path.Ext(file) == ".go" && !isTest(file) }

// readCheckout returns the strings of the product, one on each line, and the tests and pages by their paths.
func readCheckout(checkout fs.FS) (product string, readers map[string]string, err error) {
	var texts strings.Builder
	readers = map[string]string{}
	err = fs.WalkDir(checkout, ".", func(file string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && file != "." && strings.HasPrefix(entry.Name(), "."):
			return fs.SkipDir
		case !entry.Type().IsRegular() || !isProduct(file) && !isTest(file) && path.Ext(file) != ".md":
			return nil
		}
		content, err := fs.ReadFile(checkout, file)
		if !isProduct(file) {
			readers[file] = string(content)
			return err
		}
		for _, text := range fixedTexts(content) {
			texts.WriteString(spaced(text) + "\n")
		}
		return err
	})
	return texts.String(), readers, err
}

// lostPhrases returns, for each word of an old text, the shortest phrase from there on that the product lacks.
// Tests rarely quote a whole message.
func lostPhrases(text []string, product string) (lost []string) {
	if len(text) < 2 || strings.Contains(product, spaced(text)) {
		return nil
	}
	for from := range text {
		for to := from + min(phraseWords, len(text)); to <= len(text); to++ {
			if phrase := spaced(text[from:to]); !strings.Contains(product, phrase) {
				lost = append(lost, phrase)
				break
			}
		}
	}
	return lost
}

// linesWith returns the numbers of the lines in which phrases begin, each with the first of those phrases.
func linesWith(content string, phrases []string) map[int]string {
	var all []string
	var lineOfWord []int
	for i, line := range strings.Split(content, "\n") {
		for _, w := range words(line) {
			all, lineOfWord = append(all, w), append(lineOfWord, i+1)
		}
	}
	text, found := spaced(all), map[int]string{}
	for _, phrase := range slices.Backward(phrases) {
		for from := 0; ; from++ {
			at := strings.Index(text[from:], phrase)
			if at < 0 {
				break
			}
			from += at
			found[lineOfWord[strings.Count(text[:from], " ")]] = strings.TrimSpace(phrase)
		}
	}
	return found
}

// removedStrings returns the places in tests and pages with a phrase that only the old sources have.
func removedStrings(checkout fs.FS, oldSources [][]byte) (places []string, err error) {
	product, readers, err := readCheckout(checkout)
	if err != nil {
		return nil, fmt.Errorf("read the checkout: %w", err)
	}
	var lost []string
	for _, source := range oldSources {
		for _, text := range fixedTexts(source) {
			lost = append(lost, lostPhrases(text, product)...)
		}
	}
	if len(lost) == 0 {
		return nil, nil
	}
	for _, file := range slices.Sorted(maps.Keys(readers)) {
		found := linesWith(readers[file], lost)
		for _, line := range slices.Sorted(maps.Keys(found)) {
			places = append(places, fmt.Sprintf("%s:%d: %s", file, line, found[line]))
		}
	}
	return places, nil
}

func printRemovedStrings(out io.Writer, commit string, files []string) error {
	listing, err := exec.Command("git", "ls-tree", "-r", "--name-only", commit).Output()
	if err != nil {
		return fmt.Errorf("list the files of %s: %w", commit, err)
	}
	var oldSources [][]byte
	for file := range strings.SplitSeq(string(listing), "\n") {
		if !isProduct(file) || !slices.Contains(files, file) {
			continue
		}
		source, err := exec.Command("git", "show", commit+":"+file).Output()
		if err != nil {
			return fmt.Errorf("read %s of %s: %w", file, commit, err)
		}
		oldSources = append(oldSources, source)
	}
	places, err := removedStrings(os.DirFS("."), oldSources)
	if len(places) > 0 {
		fmt.Fprintf(out, "these tests and pages have words of a string that the change removes:\n  %s\n", strings.Join(places, "\n  "))
	}
	return err
}
