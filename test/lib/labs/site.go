// A web application for the tests of HTTPS. It listens on ports 8080 and 9090, and finishes its requests at SIGTERM,
// unless ABRUPT is set. It adds a line for each POST to the file that JOURNAL names.
package main

import (
	"context"
	"crypto/sha1"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"
)

var name = os.Getenv("NAME")

// Responds with the application's name, the client's address, the scheme, the path and the length of the body.
func describe(w http.ResponseWriter, r *http.Request) {
	if name == "hanging" {
		<-r.Context().Done()
		return
	}
	if os.Getenv("BROKEN") != "" || r.URL.Path == "/error" {
		http.Error(w, "broken", http.StatusInternalServerError)
		return
	}
	length, err := io.Copy(io.Discard, r.Body)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	if path := os.Getenv("JOURNAL"); path != "" && r.Method == http.MethodPost {
		journal, _ := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
		fmt.Fprintln(journal, name)
		journal.Close()
	}
	fmt.Fprintln(w, name, r.Header.Get("X-Forwarded-For"), r.Header.Get("X-Forwarded-Proto"), r.URL.Path, length)
}

// Echoes the messages of a WebSocket, which must be shorter than 126 bytes.
func echo(w http.ResponseWriter, r *http.Request) {
	conn, stream, err := w.(http.Hijacker).Hijack()
	if err != nil {
		return
	}
	defer conn.Close()
	accept := sha1.Sum([]byte(r.Header.Get("Sec-WebSocket-Key") + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"))
	fmt.Fprintf(conn, "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"+
		"Sec-WebSocket-Accept: %s\r\n\r\n", base64.StdEncoding.EncodeToString(accept[:]))
	for head := make([]byte, 6); ; {
		if _, err := io.ReadFull(stream, head); err != nil {
			return
		}
		data := make([]byte, head[1]&127)
		if _, err := io.ReadFull(stream, data); err != nil {
			return
		}
		for at := range data {
			data[at] ^= head[2+at%4]
		}
		conn.Write(append([]byte{head[0], byte(len(data))}, data...))
	}
}

func main() {
	if boot, err := time.ParseDuration(os.Getenv("BOOT")); err == nil {
		time.Sleep(boot)
	}
	http.HandleFunc("/", describe)
	http.HandleFunc("/health", func(http.ResponseWriter, *http.Request) {})
	http.HandleFunc("/headers", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Set-Cookie", "session=1")
		r.Header.Write(w)
	})
	http.HandleFunc("/echo", echo)
	http.HandleFunc("/slow", func(http.ResponseWriter, *http.Request) { time.Sleep(2 * time.Second) })
	http.HandleFunc("/events", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-cache")
		w.Header().Set("Content-Type", "text/event-stream")
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	})
	ended, _ := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	server := &http.Server{Addr: ":8080"}
	if address := os.Getenv("ADDRESS"); address != "" {
		server.Addr = address
	}
	go server.ListenAndServe()
	go http.ListenAndServe(":9090", nil)
	<-ended.Done()
	if os.Getenv("ABRUPT") == "" {
		server.Shutdown(context.Background())
	}
}
