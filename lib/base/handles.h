/* handles.h — closes the libuv handles of an object together. Loop thread only. */
#ifndef BROOD_BASE_HANDLES_H
#define BROOD_BASE_HANDLES_H

/* Closes one or more handles of any type, in the given order. When all are closed, the loop calls
 * `closed(data)`, which may free them. If `closed` is NULL, they must live until its next turn.
 * The handles' `data` is overwritten, so the callback of a pending request must not read it. */
#define HANDLES_CLOSE(closed, data, ...) handles_close((void *[]){__VA_ARGS__, NULL}, closed, data)
void handles_close(void *const *handles, void (*closed)(void *data), void *data);

#endif
