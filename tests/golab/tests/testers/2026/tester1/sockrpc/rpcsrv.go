package sockrpc

import "net"

func Listen(socket string) net.Listener {
	listener, err := net.Listen("unix", socket)
	if err != nil {
		panic(err)
	}
	return listener
}
