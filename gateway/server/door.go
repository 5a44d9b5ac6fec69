package server

import "net"

// door is a listener that bounds the connections of one address, unless that is a proxy's.
type door struct {
	net.Listener

	open    *quota
	proxies proxies
}

// Accept implements net.Listener.
func (d *door) Accept() (net.Conn, error) {
	for {
		conn, err := d.Listener.Accept()
		if err != nil {
			return nil, err
		}
		tcp, ok := conn.RemoteAddr().(*net.TCPAddr) // a Unix socket's clients have no address
		if !ok || d.proxies.has(tcp.AddrPort().Addr()) {
			return conn, nil
		}
		if leave := d.open.take(tcp.IP.String()); leave != nil {
			return &counting{Conn: conn, leave: leave}, nil
		}
		_ = conn.Close()
	}
}

// counting is a connection that the door counts.
type counting struct {
	net.Conn

	leave func()
}

// Close implements net.Conn.
func (c *counting) Close() error {
	c.leave()
	return c.Conn.Close()
}

// CloseWrite lets net/http end its answer to a request that it has not read in full.
// Otherwise the client would see a reset connection.
func (c *counting) CloseWrite() error {
	if conn, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return conn.CloseWrite()
	}
	return nil
}
