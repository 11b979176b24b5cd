// Holds leases with one etcd client, and so over one stream: hold_leases ENDPOINT COUNT SECONDS
//
// Lease number N has the key held/N. Each SIGUSR1 lets the next lease go, beginning with number 0.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"

	"go.etcd.io/etcd/clientv3"
)

func main() {
	client := must(clientv3.New(clientv3.Config{Endpoints: os.Args[1:2]}))
	count, seconds := must(strconv.Atoi(os.Args[2])), must(strconv.ParseInt(os.Args[3], 10, 64))
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGUSR1)
	var releases []context.CancelFunc
	for number := 0; number < count; number++ {
		held, release := context.WithCancel(context.Background())
		releases = append(releases, release)
		go hold(held, client, fmt.Sprint("held/", number), seconds)
	}
	for _, release := range releases {
		<-signals
		release()
	}
}

func hold(held context.Context, client *clientv3.Client, key string, seconds int64) {
	lease := must(client.Grant(held, seconds)).ID
	go func() { must(client.Put(held, key, "mine", clientv3.WithLease(lease))) }()
	for {
		for range must(client.KeepAlive(held, lease)) {
		}
		// The client gives a lease up when it has had no answer for the lease's time. The store may still have it.
		select {
		case <-held.Done():
			return
		case <-time.After(100 * time.Millisecond):
			log.Print("takes up again: ", key)
		}
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
