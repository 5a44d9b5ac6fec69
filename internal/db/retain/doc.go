// Package retain decides which revisions stay. Every caller that erases history asks [Decide],
// which is a pure function of the history, the rules, the time and what is pinned.
//
// # The problem
//
// One history holds the work of many jobs and people. Rules such as "the last four" are meant
// for one job, so they must not let the commits of one push out those of another. Clocks may
// be wrong, and backups may be brought in with an earlier date.
//
// # Terms
//
//   - A run is one command, however many commits it takes. A commit without a run is one by
//     itself. A run is represented by its last commit, and only once it has finished.
//   - A series is the runs of one job: those with one name, the imports with the same host,
//     [Origin] and destination, or two or more puts to one path. Puts count by host, and again all together.
//   - A [Policy] says how much to keep. [Rules] are a general policy, and others that
//     override it for some destinations. The commits under one policy are its scope.
//   - A state is the tree after a commit. It is current until the next commit.
//
// # Invariants
//
//  1. The latest state stays, and so does every pinned one.
//  2. What a policy keeps of a series depends on that series alone. A run stays in its series
//     until the owner ends that, whatever the tree holds and whatever else is forgotten.
//  3. With a window, every state that was current at some moment of the window stays.
//  4. A running process leaves a window of a day, unless the policy has its own.
//  5. In doubt, a revision stays: no wrong clock takes the last good state. Where the order of the
//     commits and their dates disagree, what either would keep stays.
//
// # Steps
//
//  1. Divide the commits into scopes. A scope without a policy keeps everything.
//  2. In each scope, keep the states of the window, and count all runs together.
//  3. Apply the policy again to each series by itself.
//  4. Add the latest state and the pins, and take away the revisions that were named to go.
//  5. Keep the commits that changed nothing in a state that stays.
//  6. Say what the next decision must know of the runs that go.
package retain
