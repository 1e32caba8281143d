package console

import (
	"fmt"
	"html/template"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/dustin/go-humanize"
)

// formats are the functions of the templates.
var formats = template.FuncMap{
	"bytes": humanize.IBytes, "rate": formatRate, "micros": formatMicros, "span": formatSpan, "ttl": formatTTL, "count": formatCount,
	"key": formatKey, "splitKey": splitKey, "sentence": sentence, "prose": prose, "plural": plural, "meter": newMeter,
	"dated": dated, "eventLevel": eventLevel,
	"iso": func(t time.Time) string { return t.UTC().Format(time.RFC3339) },
}

// significant rounds to three digits and drops trailing zeros.
func significant(v float64) string {
	rounded, _ := strconv.ParseFloat(strconv.FormatFloat(v, 'g', 3, 64), 64) // it is a number
	return strconv.FormatFloat(rounded, 'f', -1, 64)
}

func formatRate(perSecond float64) string {
	switch {
	case perSecond >= 999_500:
		return significant(perSecond/1e6) + "M"
	case perSecond >= 999.5:
		return significant(perSecond/1e3) + "k"
	case perSecond >= 10:
		return strconv.FormatFloat(perSecond, 'f', 0, 64)
	}
	return strings.TrimSuffix(strconv.FormatFloat(perSecond, 'f', 1, 64), ".0")
}

func formatMicros(micros uint64) string {
	switch {
	case micros >= 999_500:
		return significant(float64(micros)/1e6) + " s"
	case micros >= 1000:
		return significant(float64(micros)/1e3) + " ms"
	}
	return fmt.Sprintf("%d µs", micros)
}

// formatSpan gives a duration in its largest unit.
func formatSpan(d time.Duration) string {
	switch day := 24 * time.Hour; {
	case d >= 2*day:
		return fmt.Sprintf("%d days", d/day)
	case d >= 2*time.Hour:
		return fmt.Sprintf("%d h", d/time.Hour)
	case d >= 2*time.Minute:
		return fmt.Sprintf("%d min", d/time.Minute)
	}
	return fmt.Sprintf("%d s", max(d, 0)/time.Second)
}

// formatTTL rounds to two units, so that a TTL that was just set reads as it was typed.
func formatTTL(d time.Duration) string {
	const day = 24 * time.Hour
	var large, small string
	switch minutes, secs := d.Round(time.Minute), max(d, 0).Round(time.Second); {
	case minutes >= day:
		hours := d.Round(time.Hour)
		large, small = plural(int(hours/day), "day"), fmt.Sprintf(" %d h", hours%day/time.Hour)
	case secs >= time.Hour:
		large, small = fmt.Sprintf("%d h", minutes/time.Hour), fmt.Sprintf(" %d min", minutes%time.Hour/time.Minute)
	case secs >= time.Minute:
		large, small = fmt.Sprintf("%d min", secs/time.Minute), fmt.Sprintf(" %d s", secs%time.Minute/time.Second)
	default:
		return fmt.Sprintf("%d s", secs/time.Second)
	}
	if strings.HasPrefix(small, " 0") {
		return large
	}
	return large + small
}

// spelledDuration matches a duration as pages show it, such as "1 day 12 h" or "90 minutes".
var spelledDuration = regexp.MustCompile(`^(\d+(,\d{3})* *(d|days?|h|hours?|m|min|minutes?|s|seconds?) *)+$`)

var shortUnits = strings.NewReplacer(" ", "", ",", "", "days", "d", "day", "d", "hours", "h", "hour", "h",
	"minutes", "m", "minute", "m", "min", "m", "seconds", "s", "second", "s")

// compactDuration rewrites a spelledDuration in the syntax of kvctl, and leaves other text as it is.
func compactDuration(text string) string {
	if !spelledDuration.MatchString(text) {
		return text
	}
	return shortUnits.Replace(text)
}

func formatCount(n int) string { return humanize.Comma(int64(n)) }

func plural(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return formatCount(n) + " " + noun
}

// formatKey quotes a key that is binary, or that has characters which are invisible or reorder text.
func formatKey(key string) string {
	if !utf8.ValidString(key) || hasInvisible(key) || strings.TrimSpace(key) != key || strings.HasPrefix(key, `"`) {
		return strconv.Quote(key)
	}
	return key
}

// hasInvisible makes exceptions for the full-width space and for the joiner within an emoji, whose effects
// are plain to see.
func hasInvisible(text string) bool {
	const (
		fullWidthSpace = '\u3000'
		joiner         = '\u200d'
		emojiStyle     = '\ufe0f'
	)
	for i, r := range text {
		if unicode.IsPrint(r) || r == fullWidthSpace {
			continue
		}
		before, _ := utf8.DecodeLastRuneInString(text[:i])
		after, size := utf8.DecodeRuneInString(text[i+utf8.RuneLen(r):])
		followsEmoji := i > 0 && (unicode.In(before, unicode.So, unicode.Sk) || before == emojiStyle)
		if r != joiner || !followsEmoji || size == 0 || !unicode.Is(unicode.So, after) {
			return true
		}
	}
	return false
}

// sentence capitalizes a message, unless it starts with what may be a name.
func sentence(text string) string {
	word, _, _ := strings.Cut(text, " ")
	if text == "" || word == "kvctl" || strings.ContainsFunc(word, func(r rune) bool { return r < 'a' || r > 'z' }) {
		return text
	}
	return strings.ToUpper(text[:1]) + text[1:]
}

// span is a part of a message.
type span struct {
	Text string
	Code bool
}

// commandEnds are the words that follow a command in the advice of package health.
var commandEnds = []string{" shows ", " lists ", " can ", " to ", " again", " and ", " or ", " if ", " for ", " on ", " (", ";", ",", ": "}

// prose marks the kvctl commands in a message.
func prose(text string) (spans []span) {
	for {
		start := strings.Index(text, "kvctl ")
		if start < 0 {
			return append(spans, span{Text: text})
		}
		command := text[start:]
		for _, end := range commandEnds {
			command, _, _ = strings.Cut(command, end)
		}
		spans, text = append(spans, span{Text: text[:start]}, span{command, true}), text[start+len(command):]
	}
}

// datedText is a part of a message, and the time that follows it unless that is empty.
type datedText struct{ Text, Time string }

var untilTime = regexp.MustCompile(`until (\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ)`)

// dated marks when something ends in a message, so that the script shows it like every other time.
func dated(text string) (parts []datedText) {
	done := 0
	for _, match := range untilTime.FindAllStringSubmatchIndex(text, -1) {
		from, to := match[2], match[3]
		parts = append(parts, datedText{text[done:from], text[from:to]})
		done = to
	}
	return append(parts, datedText{Text: text[done:]})
}

// meter is a bar that shows a fraction.
type meter struct{ Percent float64 }

func newMeter(part, whole float64) meter {
	if whole <= 0 {
		return meter{}
	}
	return meter{float64(int(1000*min(part/whole, 1))) / 10}
}
