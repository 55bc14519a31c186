/* record_ref.h — references to the immutable records of the store. Any thread. */
#ifndef BROOD_RAFT_FSM_STORE_RECORD_REF_H
#define BROOD_RAFT_FSM_STORE_RECORD_REF_H

#include <glib.h>

/* Defines `name`, which returns a new reference to a record that has a member `references`. */
#define DEFINE_RECORD_REF(name, type)                                                              \
    static inline type *name(const type *record)                                                   \
    {                                                                                              \
        g_atomic_int_inc(&((type *)record)->references);                                           \
        return (type *)record;                                                                     \
    }

#endif
