/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Clients that take turns at an exclusive volume (R26).
 *
 * A client connects, writes, and can be cut off at any time.  It keeps its queued write, and sends it when it
 * is admitted again.  The primary appends the label that names the writer, and the record reaches the other site
 * later.  The primary can fail over or restart before that, and the record may then be lost.  The list of
 * replaced sessions has one entry here, so that it overflows.
 *
 * Left out: clients that do not say that they resume, plain NBD clients, forced failovers, which raise the
 * content generation, and everything that authority.pml covers.
 *
 * The properties: no client writes after a later one was admitted, and a client is refused only if another
 * has at least begun a handshake since.
 */
#ifndef CLIENTS
#define CLIENTS 3
#endif

/* rules taken away */
#define R26_CHECK 1  /* the label refuses nobody */
#define R26_COMMIT 2 /* the handshake is answered before the label is committed */
#define R26_LOCAL 3  /* the label is not replicated */
#define R26_RESUME 4 /* only the list of replaced sessions counts */
#define R26_ALONE 5  /* a client in its handshake does not keep others out */
#ifdef MUTANT
#define IS(m) (MUTANT == m)
#else
c_code { \#include <stdlib.h> }
byte mutant;
#define IS(m) (mutant == m)
#endif

mtype = { away, waiting, admitted, failed };

/* Clients are numbered from 1, and 0 is nobody. */
mtype state[CLIENTS + 1] = away;
bool resumes[CLIENTS + 1];
bool superseded[CLIENTS + 1]; /* another client was admitted after this one */
bool contested[CLIENTS + 1];  /* another client has begun a handshake since this one did */
byte writer[2], replaced[2];  /* the label in each site's journal */
bit primary;
byte i, connected;

#define COMMITTED (IS(R26_LOCAL) || (writer[0] == writer[1] && replaced[0] == replaced[1]))
#define REFUSES(c)                                     \
	(!IS(R26_CHECK) && writer[primary] != 0 &&     \
	 (replaced[primary] == c || (resumes[c] && writer[primary] != c && !IS(R26_RESUME))))

inline replicate()
{
	if
	:: !IS(R26_LOCAL) -> writer[1 - primary] = writer[primary]; replaced[1 - primary] = replaced[primary]
	:: else
	fi
}

inline disconnect_all()
{
	for (i : 1 .. CLIENTS) {
		state[i] = (state[i] == failed -> failed : away)
	}
	i = 0;
	connected = 0
}

proctype client(byte c)
{
end:	do
	:: d_step { state[c] == away && connected == 0 && (COMMITTED || IS(R26_COMMIT)) ->
		if
		:: REFUSES(c) -> assert(contested[c]); state[c] = failed
		:: else ->
			if
			:: writer[primary] != c -> replaced[primary] = writer[primary]; writer[primary] = c
			:: else
			fi;
			for (i : 1 .. CLIENTS) {
				contested[i] = i != c
			}
			i = 0;
			state[c] = waiting;
			connected = connected + !IS(R26_ALONE)
		fi }
	:: d_step { state[c] == waiting && (COMMITTED || IS(R26_COMMIT)) ->
		for (i : 1 .. CLIENTS) {
			superseded[i] = superseded[i] || (i != c && resumes[i])
		}
		i = 0;
		state[c] = admitted;
		resumes[c] = true;
		connected = connected + IS(R26_ALONE) }
	:: d_step { state[c] == admitted -> assert(!superseded[c]) } /* its write */
	:: d_step { state[c] == admitted || state[c] == waiting ->
		connected = connected - (state[c] == admitted || !IS(R26_ALONE));
		state[c] = away }
	od
}

init
{
	atomic {
#ifndef MUTANT
		c_code { now.mutant = getenv("MUTANT") != NULL ? atoi(getenv("MUTANT")) : 0; };
#endif
		for (i : 1 .. CLIENTS) {
			run client(i)
		}
		i = 0
	}
end:	do
	:: d_step { !COMMITTED -> replicate() }
	/* A new primary commits its journal (J5), and the other site gives up what it has beyond that (J6). */
	:: d_step { true -> disconnect_all(); primary = 1 - primary; replicate() }
	:: d_step { true -> disconnect_all(); replicate() }
	od
}
