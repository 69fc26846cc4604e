package raft

import "6.5840/mistakes"

type RequestVoteArgs struct {
	Term, CandidateId, LastLogIndex, LastLogTerm int
}

type RequestVoteReply struct {
	Term        int
	VoteGranted bool
}

func (rf *Raft) RequestVote(args *RequestVoteArgs, reply *RequestVoteReply) {
	rf.mu.Lock()
	defer rf.mu.Unlock()
	rf.observeTerm(args.Term)
	reply.Term = rf.term
	lastIndex := rf.log.lastIndex()
	lastTerm := rf.log.term(lastIndex)
	isUpToDate := args.LastLogTerm > lastTerm ||
		args.LastLogTerm == lastTerm && args.LastLogIndex >= lastIndex
	canVote := rf.votedFor == noVote || rf.votedFor == args.CandidateId
	if args.Term == rf.term && canVote && isUpToDate {
		rf.votedFor, reply.VoteGranted = args.CandidateId, true
		rf.persist()
		rf.resetElectionTimer()
	}
}

func (rf *Raft) startElection() {
	rf.term, rf.votedFor, rf.role = rf.term+1, rf.me, candidate
	rf.persist()
	rf.resetElectionTimer()
	DPrintf("server %d starts an election in term %d", rf.me, rf.term)
	lastIndex := rf.log.lastIndex()
	args := &RequestVoteArgs{rf.term, rf.me, lastIndex, rf.log.term(lastIndex)}
	votes := 0
	rf.countVote(&votes)
	for peer := range rf.peers {
		if peer != rf.me {
			go rf.askForVote(peer, args, &votes)
		}
	}
}

func (rf *Raft) askForVote(peer int, args *RequestVoteArgs, votes *int) {
	var reply RequestVoteReply
	if !rf.peers[peer].Call("Raft.RequestVote", args, &reply) {
		return
	}
	rf.mu.Lock()
	defer rf.mu.Unlock()
	rf.observeTerm(reply.Term)
	if reply.VoteGranted && rf.term == args.Term && rf.role == candidate {
		rf.countVote(votes)
	}
}

func (rf *Raft) countVote(votes *int) {
	*votes++
	if *votes == len(rf.peers)/2+1 {
		// The term can change before the server becomes leader.
		rf.unlockBrieflyIf("stale_win")
		rf.becomeLeader()
	}
}

func (rf *Raft) becomeLeader() {
	DPrintf("server %d becomes leader in term %d", rf.me, rf.term)
	rf.role = leader
	rf.progress = make([]progress, len(rf.peers))
	for peer := 0; peer < len(rf.peers); peer++ {
		rf.progress[peer].nextIndex = rf.log.lastIndex() + 1
		if mistakes.Is("spins") {
			// The loop never gets past the first peer.
			peer--
		}
	}
	rf.sendHeartbeats()
}
