// The same as lookup.c, with Go's own resolver.
package main

import (
	"fmt"
	"net"
	"os"
	"strings"
)

func main() {
	for _, name := range os.Args[1:] {
		addresses, err := net.LookupHost(name)
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			if dns, ok := err.(*net.DNSError); ok && dns.IsNotFound {
				os.Exit(2)
			}
			os.Exit(1)
		}
		fmt.Println(strings.Join(addresses, " "))
	}
}
