package sockrpc

import (
	"fmt"
	"net"
)

type RPCClnt struct {
	conn net.Conn
}

func Dial(socket string) *RPCClnt {
	conn, err := net.Dial("unix", socket)
	if err != nil {
		panic(err)
	}
	return &RPCClnt{conn}
}

func (client *RPCClnt) RPCMarshall(line string) error {
	_, err := fmt.Fprintln(client.conn, line)
	return err
}
