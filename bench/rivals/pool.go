// A site that asks PostgreSQL at $DATABASE for each page, through a pool. As with the defaults of node-postgres, a query
// has no timeout, and a connection has no keepalive. The server must ask for no password.
package main

import (
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"time"
)

// Holds the idle connections, and nil for each that is not open.
var pool = make(chan net.Conn, 4)

// Sends a message, and reads until the server is ready for the next.
func exchange(conn net.Conn, kind, body string) error {
	message := binary.BigEndian.AppendUint32([]byte(kind), uint32(4+len(body)))
	_, err := conn.Write(append(message, body...))
	for head := make([]byte, 5); err == nil && head[0] != 'Z'; {
		if _, err = io.ReadFull(conn, head); err != nil {
			return err
		}
		if head[0] == 'E' {
			return errors.New("the database refuses")
		}
		_, err = io.CopyN(io.Discard, conn, int64(binary.BigEndian.Uint32(head[1:]))-4)
	}
	return err
}

// Returns the connection for the next query, or nil after an error.
func query(conn net.Conn) (_ net.Conn, err error) {
	if conn == nil {
		dialer := net.Dialer{Timeout: time.Second, KeepAlive: -1}
		if conn, err = dialer.Dial("tcp", os.Getenv("DATABASE")); err != nil {
			return nil, err
		}
		err = exchange(conn, "", "\x00\x03\x00\x00user\x00postgres\x00\x00")
	}
	if err == nil {
		err = exchange(conn, "Q", "select 1\x00")
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

func main() {
	for len(pool) < cap(pool) {
		pool <- nil
	}
	http.HandleFunc("/health", func(http.ResponseWriter, *http.Request) {})
	http.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		select {
		case <-r.Context().Done():
		case conn := <-pool:
			conn, err := query(conn)
			pool <- conn
			if err != nil {
				http.Error(w, err.Error(), http.StatusInternalServerError)
			}
		}
	})
	panic(http.ListenAndServe(":8080", nil))
}
