/* directory_mark.h — a mark by which a directory is recognised later. Any thread; may block.
 *
 * The mark is random, and is kept in an extended attribute. A marker file would not do, because
 * initdb and others refuse a directory that is not empty. Where the file system has no such
 * attributes, the mark is the directory's inode number and birth time. */
#ifndef BROOD_BASE_FILES_DIRECTORY_MARK_H
#define BROOD_BASE_FILES_DIRECTORY_MARK_H

/* Marks the open directory, and returns the mark, for g_free. An existing mark is kept, because
 * children may share the directory. It is flushed, so that it survives a power failure. */
char *directory_make_mark(int directory);
/* Whether the open directory has this mark. False if it cannot be read. */
bool directory_has_mark(int directory, const char *mark);

#endif
