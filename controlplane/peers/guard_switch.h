/* guard_switch.h — tells each libraft workaround whether it is enabled. In the product that is
 * always true. Test programs are built with BROOD_GUARD_REMOVABLE: there the environment variable
 * BROOD_TEST_WITHOUT_GUARD disables one workaround, or "all", and the tests of that hazard must
 * then fail (tests/integration/test_guard_removed.py).
 *
 * The numbers are those of docs/design/consensus.md. */
#ifndef BROOD_CONTROLPLANE_GUARD_SWITCH_H
#define BROOD_CONTROLPLANE_GUARD_SWITCH_H

#define RAFT_GUARD_HAZARDS(each)                                                                   \
    each(H1) each(H2) each(H3) each(H4) each(H5) each(H6) each(H7) each(H8) each(H9) each(H10)     \
        each(H11) each(H13) each(H14) each(H15) each(H16) each(H17) each(H18) each(H19) each(H20)  \
            each(H21) each(H22) each(H23)

enum raft_guard_hazard {
    RAFT_GUARD_H1,  /* a command whose length is no multiple of 8 is lost at a restart */
    RAFT_GUARD_H2,  /* after a failed write replicas diverge */
    RAFT_GUARD_H3,  /* entries of older terms are committed by counting copies */
    RAFT_GUARD_H4,  /* nothing is committed while writes keep coming */
    RAFT_GUARD_H5,  /* a failed installation of a snapshot is acknowledged later */
    RAFT_GUARD_H6,  /* closing a leader with several writes pending crashes */
    RAFT_GUARD_H7,  /* a write that ends after an election is reported to the wrong leader */
    RAFT_GUARD_H8,  /* a peer that accepts nothing fills the leader's memory */
    RAFT_GUARD_H9,  /* any client can crash a server, or change its term */
    RAFT_GUARD_H10, /* an uncommitted configuration stays in effect */
    RAFT_GUARD_H11, /* the deletion of entries is forgotten while a snapshot is written */
    RAFT_GUARD_H13, /* a write of an earlier leadership commits by itself */
    RAFT_GUARD_H14, /* a stale log tail is acknowledged without being compared */
    RAFT_GUARD_H15, /* a follower whose log begins after the snapshot never catches up */
    RAFT_GUARD_H16, /* a leader with a hung disk stays leader, and commits nothing */
    RAFT_GUARD_H17, /* re-adding an entry that was deleted during its write crashes */
    RAFT_GUARD_H18, /* the whole log is appended again after a snapshot */
    RAFT_GUARD_H19, /* new members that are stored during an election are never adopted */
    RAFT_GUARD_H20, /* a server that installs a snapshot is elected by the former members */
    RAFT_GUARD_H21, /* closing while the log is shortened crashes */
    RAFT_GUARD_H22, /* a server that takes a snapshot drops the leader's */
    RAFT_GUARD_H23, /* a leader that hands over votes twice in a term */
    RAFT_GUARD_HAZARD_COUNT
};

#ifdef BROOD_GUARD_REMOVABLE
bool raft_guard_enabled(enum raft_guard_hazard hazard);
#else
#define raft_guard_enabled(hazard) ((void)(hazard), true)
#endif

#endif
