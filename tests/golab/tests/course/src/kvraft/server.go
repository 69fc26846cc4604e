// Package kvraft solves lab 3.
package kvraft

import (
	"6.5840/labgob"
	"6.5840/labrpc"
	"6.5840/mistakes"
	"6.5840/raft"
	"6.5840/rsm"
)

type Kind string

const (
	Get    Kind = "get"
	Put    Kind = "put"
	Append Kind = "append"
)

type Op struct {
	Id         rsm.RequestId
	Kind       Kind
	Key, Value string
}

// Store is the state of this service, and of one shard in lab 4.
type Store struct {
	Values   map[string]string
	Sessions rsm.Sessions
}

type KVServer struct {
	rf     *raft.Raft
	server *rsm.Server[*Store]
}

func init() {
	labgob.Register(Op{})
}

func NewStore() *Store {
	return &Store{map[string]string{}, rsm.Sessions{}}
}

func (s *Store) Apply(command any) rsm.Reply {
	op := command.(Op)
	if op.Kind == Get {
		return rsm.Reply{Status: rsm.OK, Value: s.Values[op.Key]}
	}
	// Without sessions, a repeated request is executed twice.
	if s.Sessions.Admit(op.Id) || mistakes.Is("no_sessions") {
		if op.Kind == Put {
			s.Values[op.Key] = op.Value
		} else {
			s.Values[op.Key] += op.Value
		}
	}
	return rsm.Reply{Status: rsm.OK}
}

func StartKVServer(
	servers []*labrpc.ClientEnd, me int, persister *raft.Persister, maxraftstate int,
) *KVServer {
	server := rsm.Start(servers, me, persister, maxraftstate, NewStore)
	return &KVServer{server.Raft, server}
}

func (kv *KVServer) Get(op *Op, reply *rsm.Reply)       { *reply = kv.server.Submit(*op) }
func (kv *KVServer) PutAppend(op *Op, reply *rsm.Reply) { *reply = kv.server.Submit(*op) }
func (kv *KVServer) Kill()                              { kv.rf.Kill() }
