/* foreign_fields.h — brood's names for the fields and values of Compose, Kubernetes, Nomad, systemd
 * and supervisord. They are used only in error messages, and never accepted. Pure; any thread. */
#ifndef BROOD_MODEL_MANIFEST_FOREIGN_FIELDS_H
#define BROOD_MODEL_MANIFEST_FOREIGN_FIELDS_H

struct foreign_field {
    const char *types;  /* the messages and enums of the schema in which it applies */
    const char *words;  /* in lower case, without '_' and '-' */
    const char *ours;   /* the field or value of the same type, or NULL */
    const char *advice; /* NULL if it is enough to replace the word */
};

/* Looks up `word`, in any of the spellings WorkingDir, working_dir and working-dir, for the message
 * or enum with the short name `type`. Returns a static row, or NULL. */
const struct foreign_field *foreign_field_find(const char *type, const char *word);

#endif
