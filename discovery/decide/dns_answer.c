#include "discovery/decide/dns_answer.h"
#include "lib/base/each.h"
#include "lib/model/manifest/replica.h"
#include "lib/model/spec/spec.h"
#include <ldns/ldns.h>

#define ZONE_LABEL "brood"
#define ZONE ZONE_LABEL "."
#define ADDRESS_LABEL "addr"
#define UDP_PLAIN_BYTES 512 /* without EDNS */
#define UDP_BYTES_MAX 4096
#define RECORD_BYTES_MIN 16 /* an A record with a compressed owner */
#define NEGATIVE_TTL "1"    /* what is missing now may be ready in a moment */
#define SOA                                                                                        \
    ZONE " " NEGATIVE_TTL " IN SOA localhost. nobody.invalid. 1 3600 600 86400 " NEGATIVE_TTL
#define NS ZONE " 3600 IN NS localhost."
#define ALIAS_DEPTH_MAX 8
#define BADVERS_UPPER_BITS 1 /* the code is 16 */

G_DEFINE_AUTOPTR_CLEANUP_FUNC(ldns_pkt, ldns_pkt_free)
G_DEFINE_AUTOPTR_CLEANUP_FUNC(ldns_rdf, ldns_rdf_deep_free)

struct response {
    const struct dns_query *query;
    const struct dns_sources *sources;
    ldns_pkt *packet;
    size_t size_max;
    const ldns_rdf *owner; /* as spelled in the question */
    ldns_rr_type type;
    bool is_incomplete; /* something that belongs in the answer is not known */
    bool should_wait;   /* and it may be known soon */
};

/* ---------------------------------------------------------------- records */

/* Takes ownership of `data`, its first field. The packet owns the record. */
static ldns_rr *add_record(struct response *response, ldns_pkt_section section,
                           const ldns_rdf *owner, ldns_rr_type type, ldns_rdf *data)
{
    ldns_rr *record = ldns_rr_new();
    ldns_rr_set_owner(record, ldns_rdf_clone(owner));
    ldns_rr_set_type(record, type);
    ldns_rr_set_ttl(record, response->query->ttl_s);
    ldns_rr_push_rdf(record, data);
    ldns_pkt_push_rr(response->packet, section, record);
    return record;
}

static void add_fixed(struct response *response, ldns_pkt_section section, const char *text)
{
    ldns_rr *record = NULL;
    if (ldns_rr_new_frm_str(&record, text, 0, NULL, NULL) == LDNS_STATUS_OK)
        ldns_pkt_push_rr(response->packet, section, record);
}

/* More records than this cannot fit in a section. */
static bool is_full(const struct response *response, ldns_pkt_section section)
{
    return ldns_pkt_section_count(response->packet, section) >
           response->size_max / RECORD_BYTES_MIN;
}

/* The data of an A or AAAA record; NULL if `address` is not numeric. */
static ldns_rdf *read_numeric(const char *address)
{
    if (strchr(address, ':') == NULL) return ldns_rdf_new_frm_str(LDNS_RDF_TYPE_A, address);
    const char *start = address + (address[0] == '[');
    g_autofree char *bare = g_strndup(start, strcspn(start, "]"));
    return ldns_rdf_new_frm_str(LDNS_RDF_TYPE_AAAA, bare);
}

static ldns_rr_type type_of(const ldns_rdf *address)
{
    return ldns_rdf_get_type(address) == LDNS_RDF_TYPE_A ? LDNS_RR_TYPE_A : LDNS_RR_TYPE_AAAA;
}

/* Adds the address to the answer, if the question asks for its type. */
static void add_address(struct response *response, const ldns_rdf *address)
{
    if (response->type != type_of(address) && response->type != LDNS_RR_TYPE_ANY) return;
    if (is_full(response, LDNS_SECTION_ANSWER)) return;
    add_record(response, LDNS_SECTION_ANSWER, response->owner, type_of(address),
               ldns_rdf_clone(address));
}

/* ---------------------------------------------------------------- names */

/* [_LABEL.][_tcp.|_udp.]NAME[.name|.group], within the zone. */
struct subject {
    const char *label; /* of a port; NULL: none is given */
    bool has_protocol;
    const char *name; /* with its suffix */
};

static bool cut_suffix(char *text, const char *suffix)
{
    if (!g_str_has_suffix(text, suffix)) return false;
    text[strlen(text) - strlen(suffix)] = '\0';
    return true;
}

static bool is_protocol(const char *text)
{
    return g_str_has_prefix(text, "_tcp.") || g_str_has_prefix(text, "_udp.");
}

/* Cuts `text` into the parts. */
static struct subject read_subject(char *text)
{
    struct subject subject = {.label = NULL};
    char *dot = strchr(text, '.');
    if (text[0] == '_' && dot != NULL && is_protocol(dot + 1)) {
        *dot = '\0';
        subject.label = text + 1;
        text = dot + 1;
    }
    subject.has_protocol = is_protocol(text);
    if (subject.has_protocol) text += strlen("_tcp.");
    subject.name = text;
    return subject;
}

/* The first interpretation that exists wins. The suffixes come first, so that no other name can
 * hide what they select; the last two rows also find a name such as "user.name". */
static const struct {
    const char *suffix;
    enum members_of kind;
} readings[] = {{".name", MEMBERS_OF_NAME},
                {".group", MEMBERS_OF_GROUP},
                {"", MEMBERS_OF_NAME},
                {"", MEMBERS_OF_GROUP}};

static struct members find_members(struct response *response, const char *text)
{
    const struct members_source *source = &response->sources->members;
    struct members none = {.outcome = MEMBERS_ABSENT};
    for (size_t i = 0; i < G_N_ELEMENTS(readings); i++) {
        g_autofree char *name = g_strdup(text);
        if (!cut_suffix(name, readings[i].suffix) || !name_is_valid(name)) continue;
        struct members members = source->find(readings[i].kind, name, source->data);
        if (members.own != NULL) members.count = 1;
        if (members.outcome == MEMBERS_FOUND) return members;
        if (members.outcome != MEMBERS_ABSENT && none.outcome != MEMBERS_UNKNOWN) none = members;
        if (members.outcome == MEMBERS_UNKNOWN && !members.is_unlisted) break;
    }
    if (none.outcome == MEMBERS_UNKNOWN) response->is_incomplete = response->should_wait = true;
    return none;
}

/* For a result of find_members. Only services and groups filter by readiness. */
static const Brood__Name *member_at(const struct members *members, size_t i)
{
    return members->own != NULL ? members->own : members->ready[i];
}

/* ---------------------------------------------------------------- addresses */

/* The numeric addresses of one or more members. Host names are resolved here and not returned as
 * CNAME records: a group cannot have those, and stub resolvers do not follow them. */
struct address_set {
    GPtrArray *numeric; /* ldns_rdf */
    GHashTable *seen;   /* addresses as text; this also ends a cycle of aliases */
};

static void free_address(void *address)
{
    ldns_rdf_deep_free(address);
}

static struct address_set address_set_new(void)
{
    return (struct address_set){g_ptr_array_new_with_free_func(free_address),
                                g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL)};
}

static void address_set_clear(struct address_set *set)
{
    g_ptr_array_unref(set->numeric);
    g_hash_table_destroy(set->seen);
}

/* Returns false if `address` is new and not numeric. */
static bool collect_numeric(struct address_set *set, const char *address)
{
    if (!g_hash_table_add(set->seen, g_strdup(address))) return true;
    ldns_rdf *numeric = read_numeric(address);
    if (numeric != NULL) g_ptr_array_add(set->numeric, numeric);
    return numeric != NULL;
}

static void collect(struct response *response, struct address_set *set, const char *address,
                    unsigned depth)
{
    g_autofree char *name = g_ascii_strdown(address, -1);
    if (collect_numeric(set, name)) return;
    if (cut_suffix(name, "." ZONE) || cut_suffix(name, "." ZONE_LABEL)) {
        if (depth == ALIAS_DEPTH_MAX) return;
        struct members members = find_members(response, name);
        for (size_t i = 0; i < members.count; i++)
            collect(response, set, member_at(&members, i)->address, depth + 1);
        return;
    }
    const struct hosts_source *hosts = &response->sources->hosts;
    struct host host = hosts->find(name, hosts->data);
    response->is_incomplete |= host.outcome != HOST_KNOWN;
    response->should_wait |= host.outcome == HOST_PENDING;
    for (size_t i = 0; host.outcome == HOST_KNOWN && host.addresses[i] != NULL; i++)
        collect_numeric(set, host.addresses[i]);
}

/* ---------------------------------------------------------------- answers */

/* Returns the target of a SRV record, MEMBER.HEX.addr.brood., for g_free. It spells out the
 * address, because a member can move while a client still has its old port. It also names the
 * member, because HAProxy does not use all of the records that share a target. A key is no DNS
 * label, so a worker is named by its service and port. */
static char *target_of(const char *member, const ldns_rdf *address, uint16_t port)
{
    g_autofree char *service = key_name_service(member);
    GString *name = g_string_new(service != NULL ? service : member);
    if (service != NULL) g_string_append_printf(name, "-%u", port);
    g_string_append_c(name, '.');
    for (size_t i = 0; i < ldns_rdf_size(address); i++)
        g_string_append_printf(name, "%02x", ldns_rdf_data(address)[i]);
    g_string_append(name, "." ADDRESS_LABEL "." ZONE);
    return g_string_free(name, FALSE);
}

/* The reverse, for a name without the zone. Returns NULL if it is not a target. */
static ldns_rdf *read_target(const char *text)
{
    g_autofree char *labels = g_strdup(text);
    if (!cut_suffix(labels, "." ADDRESS_LABEL)) return NULL;
    const char *dot = strrchr(labels, '.');
    const char *hex = dot != NULL ? dot + 1 : labels;
    size_t digits = strspn(hex, "0123456789abcdef");
    if (hex[digits] != '\0') return NULL;
    if (digits != 2 * LDNS_IP4ADDRLEN && digits != 2 * LDNS_IP6ADDRLEN) return NULL;
    uint8_t bytes[LDNS_IP6ADDRLEN];
    size_t size = digits / 2;
    for (size_t i = 0; i < size; i++)
        bytes[i] =
            (uint8_t)(16 * g_ascii_xdigit_value(hex[2 * i]) + g_ascii_xdigit_value(hex[2 * i + 1]));
    return ldns_rdf_new_frm_data(size == LDNS_IP4ADDRLEN ? LDNS_RDF_TYPE_A : LDNS_RDF_TYPE_AAAA,
                                 size, bytes);
}

static void add_endpoint(struct response *response, const char *member, const ldns_rdf *address,
                         uint16_t port)
{
    const uint16_t priority = 1, weight = 1;
    g_autofree char *name = target_of(member, address, port);
    g_autoptr(ldns_rdf) target = ldns_dname_new_frm_str(name);
    if (target == NULL) return; /* "a..b" is a name, but not in DNS */
    ldns_rr *record = add_record(response, LDNS_SECTION_ANSWER, response->owner, LDNS_RR_TYPE_SRV,
                                 ldns_native2rdf_int16(LDNS_RDF_TYPE_INT16, priority));
    ldns_rr_push_rdf(record, ldns_native2rdf_int16(LDNS_RDF_TYPE_INT16, weight));
    ldns_rr_push_rdf(record, ldns_native2rdf_int16(LDNS_RDF_TYPE_INT16, port));
    ldns_rr_push_rdf(record, ldns_rdf_clone(target));
    add_record(response, LDNS_SECTION_ADDITIONAL, target, type_of(address),
               ldns_rdf_clone(address));
}

/* If `label` is NULL, the member's only port is used. */
static void add_service(struct response *response, const Brood__Name *member, const char *label)
{
    if (label == NULL && member->n_ports == 1) label = member->ports[0]->key;
    uint16_t port = label != NULL ? member_port(member, label) : 0;
    if (port == 0) return;
    struct address_set set = address_set_new();
    collect(response, &set, member->address, 0);
    /* Clients treat each record as a server of its own, and many programs listen only on IPv4. */
    ldns_rr_type preferred = LDNS_RR_TYPE_AAAA;
    EACH_POINTER (const ldns_rdf, address, set.numeric)
        if (type_of(address) == LDNS_RR_TYPE_A) preferred = LDNS_RR_TYPE_A;
    EACH_POINTER (const ldns_rdf, address, set.numeric)
        if (type_of(address) == preferred && !is_full(response, LDNS_SECTION_ANSWER))
            add_endpoint(response, member->name, address, port);
    address_set_clear(&set);
}

/* In the order of their names, so that a truncated answer always has the same members. */
static void add_members(struct response *response, const struct subject *subject,
                        const struct members *members)
{
    ldns_rr_type type = response->type;
    if (type == LDNS_RR_TYPE_SRV && (subject->label != NULL || !subject->has_protocol)) {
        for (size_t i = 0; i < members->count && !is_full(response, LDNS_SECTION_ANSWER); i++)
            add_service(response, member_at(members, i), subject->label);
    } else if (!subject->has_protocol &&
               (type == LDNS_RR_TYPE_A || type == LDNS_RR_TYPE_AAAA || type == LDNS_RR_TYPE_ANY)) {
        struct address_set set = address_set_new();
        for (size_t i = 0; i < members->count; i++)
            collect(response, &set, member_at(members, i)->address, 0);
        EACH_POINTER (const ldns_rdf, address, set.numeric)
            add_address(response, address);
        address_set_clear(&set);
    }
}

static ldns_pkt_rcode answer_subject(struct response *response, const struct subject *subject)
{
    struct members members = find_members(response, subject->name);
    add_members(response, subject, &members);
    if (response->is_incomplete && ldns_pkt_ancount(response->packet) == 0)
        return LDNS_RCODE_SERVFAIL;
    /* NXDOMAIN means that nothing exists below the name either (RFC 8020). */
    if (members.outcome == MEMBERS_FOUND || strcmp(subject->name, "name") == 0 ||
        strcmp(subject->name, "group") == 0 || strcmp(subject->name, ADDRESS_LABEL) == 0)
        return LDNS_RCODE_NOERROR;
    if (members.outcome == MEMBERS_DENIED) return LDNS_RCODE_REFUSED;
    /* Only a current copy of all names could tell whether "shop" is the parent of some "api.shop".
     * That matters to iterative resolvers, which ask for each label in turn (RFC 9156). They are
     * recognised by not requesting recursion. */
    return ldns_pkt_rd(response->packet) ? LDNS_RCODE_NXDOMAIN : LDNS_RCODE_NOERROR;
}

static ldns_pkt_rcode answer_name(struct response *response)
{
    g_autofree char *spelled = ldns_rdf2str(response->owner);
    g_autofree char *text = g_ascii_strdown(spelled != NULL ? spelled : "", -1);
    if (strcmp(text, ZONE) == 0) {
        if (response->type == LDNS_RR_TYPE_SOA) add_fixed(response, LDNS_SECTION_ANSWER, SOA);
        if (response->type == LDNS_RR_TYPE_NS) add_fixed(response, LDNS_SECTION_ANSWER, NS);
        return LDNS_RCODE_NOERROR;
    }
    if (!cut_suffix(text, "." ZONE)) return LDNS_RCODE_REFUSED;
    g_autoptr(ldns_rdf) address = read_target(text);
    if (address != NULL) {
        add_address(response, address);
        return LDNS_RCODE_NOERROR;
    }
    struct subject subject = read_subject(text);
    return answer_subject(response, &subject);
}

/* ---------------------------------------------------------------- packets */

/* One question, and perhaps EDNS: nothing else is worth parsing. */
static bool is_plain_query(const struct dns_query *query)
{
    const uint8_t *header = query->bytes;
    return query->size <= DNS_QUERY_BYTES_MAX && LDNS_QDCOUNT(header) == 1 &&
           LDNS_ANCOUNT(header) == 0 && LDNS_NSCOUNT(header) == 0 && LDNS_ARCOUNT(header) <= 1;
}

static ldns_pkt_rcode answer_query(struct response *response)
{
    const struct dns_query *query = response->query;
    g_autoptr(ldns_pkt) request = NULL;
    if (LDNS_OPCODE_WIRE(query->bytes) != LDNS_PACKET_QUERY) return LDNS_RCODE_NOTIMPL;
    if (!is_plain_query(query) ||
        ldns_wire2pkt(&request, query->bytes, query->size) != LDNS_STATUS_OK)
        return LDNS_RCODE_FORMERR;
    ldns_rr *question = ldns_rr_clone(ldns_rr_list_rr(ldns_pkt_question(request), 0));
    ldns_pkt_push_rr(response->packet, LDNS_SECTION_QUESTION, question);
    response->owner = ldns_rr_owner(question);
    response->type = ldns_rr_get_type(question);
    if (ldns_pkt_edns(request)) {
        size_t offered = MIN(ldns_pkt_edns_udp_size(request), UDP_BYTES_MAX);
        response->size_max = MAX(response->size_max, offered);
        ldns_pkt_set_edns_udp_size(response->packet, DNS_QUERY_BYTES_MAX);
        ldns_pkt_set_edns_do(response->packet, ldns_pkt_edns_do(request));
    }
    if (ldns_pkt_edns_version(request) != 0) {
        ldns_pkt_set_edns_extended_rcode(response->packet, BADVERS_UPPER_BITS);
        return LDNS_RCODE_NOERROR;
    }
    if (ldns_rr_get_class(question) != LDNS_RR_CLASS_IN || response->type == LDNS_RR_TYPE_AXFR ||
        response->type == LDNS_RR_TYPE_IXFR)
        return LDNS_RCODE_REFUSED;
    ldns_pkt_rcode code = answer_name(response);
    if (code == LDNS_RCODE_NOERROR || code == LDNS_RCODE_NXDOMAIN) {
        ldns_pkt_set_aa(response->packet, true);
        if (ldns_pkt_ancount(response->packet) == 0)
            add_fixed(response, LDNS_SECTION_AUTHORITY, SOA);
    }
    return code;
}

static void keep_first(ldns_rr_list *records, size_t count)
{
    while (ldns_rr_list_rr_count(records) > count)
        ldns_rr_free(ldns_rr_list_pop_rr(records));
}

/* Drops the additional records first, which does not count as truncation (RFC 2181, section 9).
 * Then keeps as many answers as fit, for clients that never retry over TCP. */
static void trim_to_limit(struct response *response)
{
    ldns_pkt *packet = response->packet;
    for (;;) {
        g_autofree uint8_t *bytes = NULL;
        size_t size = 0;
        if (ldns_pkt2wire(&bytes, packet, &size) != LDNS_STATUS_OK || size <= response->size_max)
            return;
        if (ldns_pkt_arcount(packet) > 0) {
            keep_first(ldns_pkt_additional(packet), 0);
            ldns_pkt_set_arcount(packet, 0);
            continue;
        }
        g_assert(ldns_pkt_ancount(packet) > 0); /* question, SOA and EDNS always fit */
        size_t count = ldns_pkt_ancount(packet) * response->size_max / size;
        keep_first(ldns_pkt_answer(packet), count);
        ldns_pkt_set_ancount(packet, (uint16_t)count);
        ldns_pkt_set_tc(packet, !response->query->over_tcp);
    }
}

/* This does not change the packet's size: each owner is a pointer to the question, and the data of
 * A, AAAA and SRV records is not compressed. */
static void rotate(ldns_rr_list *records, uint32_t turn)
{
    size_t count = ldns_rr_list_rr_count(records);
    g_autofree ldns_rr **rotated = g_new(ldns_rr *, count);
    for (size_t i = 0; i < count; i++)
        rotated[i] = ldns_rr_list_rr(records, (turn % count + i) % count);
    for (size_t i = 0; i < count; i++)
        ldns_rr_list_set_rr(records, rotated[i], i);
}

enum dns_outcome dns_answer(const struct dns_query *query, const struct dns_sources *sources,
                            GBytes **encoded)
{
    const uint8_t *header = query->bytes;
    /* Two servers that responded to responses would never stop. */
    if (query->size < LDNS_HEADER_SIZE || LDNS_QR_WIRE(header)) return DNS_IGNORED;
    g_autoptr(ldns_pkt) packet = ldns_pkt_new();
    struct response response = {query, sources, packet,
                                .size_max = query->over_tcp ? UINT16_MAX : UDP_PLAIN_BYTES};
    ldns_pkt_set_id(packet, LDNS_ID_WIRE(header));
    ldns_pkt_set_opcode(packet, (ldns_pkt_opcode)LDNS_OPCODE_WIRE(header));
    ldns_pkt_set_rd(packet, LDNS_RD_WIRE(header) != 0);
    ldns_pkt_set_qr(packet, true);
    ldns_pkt_rcode code = answer_query(&response);
    if (response.should_wait && query->may_wait) return DNS_WAITS;
    ldns_pkt_set_rcode(packet, (uint8_t)code);
    trim_to_limit(&response);
    rotate(ldns_pkt_answer(packet), query->turn);
    g_autofree uint8_t *bytes = NULL;
    size_t size = 0;
    if (ldns_pkt2wire(&bytes, packet, &size) != LDNS_STATUS_OK) return DNS_IGNORED;
    *encoded = g_bytes_new(bytes, size);
    return DNS_ANSWERED;
}
