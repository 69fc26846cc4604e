package kvraft

import (
	"6.5840/labrpc"
	"6.5840/rsm"
)

type Clerk struct {
	client rsm.Client
	id     rsm.RequestId
}

func MakeClerk(servers []*labrpc.ClientEnd) *Clerk {
	return &Clerk{rsm.Client{Servers: servers}, rsm.RequestId{Client: rsm.RandomId()}}
}

func (ck *Clerk) Get(key string) string {
	return ck.client.Call("KVServer.Get", &Op{Kind: Get, Key: key}).(string)
}

func (ck *Clerk) Put(key, value string) {
	ck.client.Call("KVServer.PutAppend", &Op{ck.id.Next(), Put, key, value})
}

func (ck *Clerk) Append(key, value string) {
	ck.client.Call("KVServer.PutAppend", &Op{ck.id.Next(), Append, key, value})
}
