/* decimal.h — a number as text, where printf is unsafe or too slow. Pure; safe in a signal handler.
 */
#ifndef BROOD_BASE_DECIMAL_H
#define BROOD_BASE_DECIMAL_H

#include <stdint.h>

#define DECIMAL_SIZE 21 /* the most digits, and a zero byte */

/* Writes the digits and a zero byte. Returns the address of that byte, as stpcpy does. */
static inline char *decimal_put(char *text, uint64_t number)
{
    char *end = text + 1;
    for (uint64_t rest = number; rest >= 10; rest /= 10)
        end++;
    *end = '\0';
    for (char *at = end; at > text; number /= 10)
        *--at = (char)('0' + number % 10);
    return end;
}

#endif
