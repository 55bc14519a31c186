/* metric_label.h — label values in Prometheus' text format. Pure; any thread. */
#ifndef BROOD_BASE_METRIC_LABEL_H
#define BROOD_BASE_METRIC_LABEL_H

/* The UTF-8 text `value` as it must appear between the quotes, for g_free. A worker's name needs
 * this, because callers choose its key. */
char *metric_label_escape(const char *value);

#endif
