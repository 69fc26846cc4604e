// Package raft only marks the layout. The tests show what simulated time does to a tester.
package raft

import _ "6.5840/labrpc"
