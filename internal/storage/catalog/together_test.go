package catalog

import (
	"sync"
	"testing"
)

func TestJobsThatReadTogetherRunAtOnce(t *testing.T) {
	c := openTest(t)
	apply(t, c, 2, node(1, 0, "a")...)
	var began sync.WaitGroup
	began.Add(3)
	committed := make(chan struct{})
	job := func(v *View) {
		began.Done()
		<-committed
		if last, err := v.LastRevision(); last != 2 || err != nil {
			t.Errorf("a job sees revision %d, %v", last, err)
		}
	}
	ended := make(chan error)
	go func() { ended <- c.ReadTogether(t.Context(), job, job, job) }()
	began.Wait()
	apply(t, c, 4, node(3, 0, "b")...)
	close(committed)
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
}

func TestAFollowerDoesNotJoinAfterACommit(t *testing.T) {
	c := openTest(t)
	f := c.follow(1)[0]
	defer f.conn.close()
	apply(t, c, 2, node(1, 0, "a")...)
	if f.join() {
		t.Error("it takes a later snapshot for the same")
	}
}
