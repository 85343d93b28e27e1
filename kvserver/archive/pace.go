package archive

// Stores charge for each list and for its bytes. The pause behind a list therefore grows with its
// length, which keeps the cost of an interval the same in an archive of any size.

// listEvery is the shortest pause, in intervals.
const listEvery = 6

// pace is the number of listed names that one interval pays for.
type pace int

const (
	// routinePace is for lists of the whole archive while nothing is wrong.
	routinePace pace = 10
	// chainPace decides how soon a lost object is noticed.
	chainPace pace = 50
	// urgentPace is for lists of the whole archive while a member waits for a change in it.
	urgentPace pace = 160
)

// pause returns the number of intervals behind a list of so many names.
func (p pace) pause(names int) int { return max(listEvery, names/int(p)) }
