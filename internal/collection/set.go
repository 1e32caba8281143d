package collection

var setCommands = []*Spec{
	{"sadd", -3, Adds, Set, sadd},
	{"srem", -3, Removes, Set, removeMembers},
	{"spop", -2, Removes | Pops | Random, Set, spop},
	{"sismember", 3, 0, Set, isMember},
	{"smismember", -3, 0, Set, smismember},
	{"scard", 2, 0, Set, length},
	{"smembers", 2, 0, Set, smembers},
	{"srandmember", -2, Random, Set, randomMembers("", nil)},
	{"sscan", -3, Scans, Set, scan(nameOf)},
}

func sadd(r *run, members [][]byte) Reply {
	r.open()
	return countIf(members, func(member []byte) bool {
		absent := !r.has(member)
		if absent {
			r.insert(Element{Name: member})
		}
		return absent
	})
}

func spop(r *run, args [][]byte) Reply {
	popped := r.sample(r.popCount(args), r.keepName)
	if r.remove(popped...); len(args) == 0 {
		return firstOf(popped, nameOf)
	}
	return aggregate(KindSet, popped, nameOf)
}

func smismember(r *run, members [][]byte) Reply {
	r.exists()
	return aggregate(KindArray, members, func(member []byte) Reply { return boolean(r.has(member)) })
}

func smembers(r *run, _ [][]byte) Reply { return aggregate(KindSet, r.sorted(r.keepName), nameOf) }
