#include "discovery/decide/dns_answer.h"
#include "model/spec/spec.h"
#include <ldns/ldns.h>

#define ZONE "brood."
#define UDP_PLAIN_BYTES 512 /* without EDNS */
#define UDP_BYTES_MAX 4096
#define RECORD_BYTES_MIN 16 /* an A record with a compressed owner */
#define NEGATIVE_TTL "1"    /* what is missing now may be ready in a moment */
#define SOA                                                                                        \
    ZONE " " NEGATIVE_TTL " IN SOA localhost. nobody.invalid. 1 3600 600 86400 " NEGATIVE_TTL
#define NS ZONE " 3600 IN NS localhost."
#define BADVERS_UPPER_BITS 1 /* the code is 16 */

G_DEFINE_AUTOPTR_CLEANUP_FUNC(ldns_pkt, ldns_pkt_free)
G_DEFINE_AUTOPTR_CLEANUP_FUNC(ldns_rdf, ldns_rdf_deep_free)

struct response {
    const struct dns_query *query;
    ldns_pkt *packet;
    size_t size_max;
    const ldns_rdf *owner; /* as the question spells it */
    ldns_rr_type type;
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

/* A member's address as the data of an A or AAAA record, or of a CNAME if it is a host's name. NULL
 * if it is none of these. */
static ldns_rdf *read_address(const char *address, ldns_rr_type *type)
{
    if (strchr(address, ':') != NULL) {
        const char *start = address + (address[0] == '[');
        g_autofree char *bare = g_strndup(start, strcspn(start, "]"));
        *type = LDNS_RR_TYPE_AAAA;
        return ldns_rdf_new_frm_str(LDNS_RDF_TYPE_AAAA, bare);
    }
    for (const char *at = address; *at != '\0'; at++)
        if (!g_ascii_isalnum(*at) && strchr("._-", *at) == NULL) return NULL;
    ldns_rdf *quad = ldns_rdf_new_frm_str(LDNS_RDF_TYPE_A, address);
    *type = quad != NULL ? LDNS_RR_TYPE_A : LDNS_RR_TYPE_CNAME;
    return quad != NULL ? quad : ldns_dname_new_frm_str(address);
}

/* A CNAME must be alone at its name, so a group has none, nor has a service with several replicas.
 */
static void add_address(struct response *response, const Brood__Name *member, bool is_alone)
{
    ldns_rr_type type;
    g_autoptr(ldns_rdf) address = read_address(member->address, &type);
    if (address == NULL) return;
    bool wanted = response->type == type || response->type == LDNS_RR_TYPE_ANY;
    if (type == LDNS_RR_TYPE_CNAME ? is_alone : wanted)
        add_record(response, LDNS_SECTION_ANSWER, response->owner, type, g_steal_pointer(&address));
}

/* `label` NULL: its only port. */
static void add_service(struct response *response, const Brood__Name *member, const char *label)
{
    if (label == NULL && member->n_ports == 1) label = member->ports[0]->key;
    uint16_t port = label != NULL ? member_port(member, label) : 0;
    ldns_rr_type type;
    g_autoptr(ldns_rdf) address = read_address(member->address, &type);
    if (port == 0 || address == NULL) return;
    g_autofree char *own = g_strconcat(member->name, ".name." ZONE, NULL);
    /* A target must not be an alias (RFC 2782). */
    ldns_rdf *target =
        type == LDNS_RR_TYPE_CNAME ? g_steal_pointer(&address) : ldns_dname_new_frm_str(own);
    if (target == NULL) return; /* "a..b" is a name, but not in DNS */
    const uint16_t priority = 1, weight = 1;
    ldns_rr *record = add_record(response, LDNS_SECTION_ANSWER, response->owner, LDNS_RR_TYPE_SRV,
                                 ldns_native2rdf_int16(LDNS_RDF_TYPE_INT16, priority));
    ldns_rr_push_rdf(record, ldns_native2rdf_int16(LDNS_RDF_TYPE_INT16, weight));
    ldns_rr_push_rdf(record, ldns_native2rdf_int16(LDNS_RDF_TYPE_INT16, port));
    ldns_rr_push_rdf(record, target);
    if (address != NULL)
        add_record(response, LDNS_SECTION_ADDITIONAL, target, type, g_steal_pointer(&address));
}

/* ---------------------------------------------------------------- names */

/* [_LABEL.][_tcp.|_udp.]NAME[.name|.group], within the zone. */
struct subject {
    const char *label; /* of a port; NULL: none is given */
    bool has_protocol;
    const char *name;
    bool may_be_name, may_be_group;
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
    struct subject subject = {.may_be_name = true, .may_be_group = true};
    char *dot = strchr(text, '.');
    if (text[0] == '_' && dot != NULL && is_protocol(dot + 1)) {
        *dot = '\0';
        subject.label = text + 1;
        text = dot + 1;
    }
    subject.has_protocol = is_protocol(text);
    if (subject.has_protocol) text += strlen("_tcp.");
    if (cut_suffix(text, ".name")) subject.may_be_group = false;
    else if (cut_suffix(text, ".group")) subject.may_be_name = false;
    subject.name = text;
    return subject;
}

static void add_members(struct response *response, const struct subject *subject,
                        enum members_of kind, const struct members *members)
{
    g_autoptr(GHashTable) addresses = g_hash_table_new(g_str_hash, g_str_equal);
    if (subject->has_protocol && subject->label == NULL) return;
    for (size_t i = 0; i < members->count; i++) {
        const Brood__Name *member = members->ready[(response->query->turn + i) % members->count];
        if (ldns_pkt_ancount(response->packet) > response->size_max / RECORD_BYTES_MIN) return;
        if (response->type == LDNS_RR_TYPE_SRV) add_service(response, member, subject->label);
        else if (!subject->has_protocol && g_hash_table_add(addresses, member->address))
            add_address(response, member, kind == MEMBERS_OF_NAME && members->count == 1);
    }
}

static ldns_pkt_rcode answer_subject(struct response *response, const struct subject *subject,
                                     const struct members_source *source)
{
    if (!name_is_valid(subject->name)) return LDNS_RCODE_NXDOMAIN;
    enum members_of kind = MEMBERS_OF_NAME;
    struct members members = {.outcome = MEMBERS_ABSENT};
    if (subject->may_be_name) members = source->find(kind, subject->name, source->data);
    bool denied = members.outcome == MEMBERS_DENIED;
    if (subject->may_be_group && (denied || members.outcome == MEMBERS_ABSENT)) {
        kind = MEMBERS_OF_GROUP;
        members = source->find(kind, subject->name, source->data);
    }
    switch (members.outcome) {
    case MEMBERS_UNKNOWN: return LDNS_RCODE_SERVFAIL;
    case MEMBERS_DENIED: return LDNS_RCODE_REFUSED;
    case MEMBERS_ABSENT: return denied ? LDNS_RCODE_REFUSED : LDNS_RCODE_NXDOMAIN;
    case MEMBERS_FOUND: add_members(response, subject, kind, &members); break;
    }
    return LDNS_RCODE_NOERROR;
}

static ldns_pkt_rcode answer_name(struct response *response, const struct members_source *source)
{
    g_autofree char *spelled = ldns_rdf2str(response->owner);
    g_autofree char *text = g_ascii_strdown(spelled != NULL ? spelled : "", -1);
    if (strcmp(text, ZONE) == 0) {
        if (response->type == LDNS_RR_TYPE_SOA) add_fixed(response, LDNS_SECTION_ANSWER, SOA);
        if (response->type == LDNS_RR_TYPE_NS) add_fixed(response, LDNS_SECTION_ANSWER, NS);
        return LDNS_RCODE_NOERROR;
    }
    if (!cut_suffix(text, "." ZONE)) return LDNS_RCODE_REFUSED;
    /* NXDOMAIN would tell a resolver that nothing is below these (RFC 8020). */
    if (strcmp(text, "name") == 0 || strcmp(text, "group") == 0) return LDNS_RCODE_NOERROR;
    struct subject subject = read_subject(text);
    return answer_subject(response, &subject, source);
}

/* ---------------------------------------------------------------- packets */

/* One question, and perhaps EDNS: nothing else is worth parsing. */
static bool is_plain_query(const struct dns_query *query)
{
    const uint8_t *header = query->bytes;
    return query->size <= DNS_QUERY_BYTES_MAX && LDNS_QDCOUNT(header) == 1 &&
           LDNS_ANCOUNT(header) == 0 && LDNS_NSCOUNT(header) == 0 && LDNS_ARCOUNT(header) <= 1;
}

static ldns_pkt_rcode answer_query(struct response *response, const struct members_source *source)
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
    ldns_pkt_rcode code = answer_name(response, source);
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

/* The additional records go first, which is no truncation (RFC 2181, section 9). Then as many
 * answers stay as fit, for clients that never try TCP. */
static GBytes *write_within_limit(struct response *response)
{
    ldns_pkt *packet = response->packet;
    for (;;) {
        g_autofree uint8_t *bytes = NULL;
        size_t size = 0;
        if (ldns_pkt2wire(&bytes, packet, &size) != LDNS_STATUS_OK) return NULL;
        if (size <= response->size_max) return g_bytes_new(bytes, size);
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

enum dns_outcome dns_answer(const struct dns_query *query, const struct members_source *source,
                            GBytes **encoded)
{
    const uint8_t *header = query->bytes;
    /* Two servers that responded to responses would never stop. */
    if (query->size < LDNS_HEADER_SIZE || LDNS_QR_WIRE(header)) return DNS_IGNORED;
    g_autoptr(ldns_pkt) packet = ldns_pkt_new();
    struct response response = {query, packet,
                                .size_max = query->over_tcp ? UINT16_MAX : UDP_PLAIN_BYTES};
    ldns_pkt_set_id(packet, LDNS_ID_WIRE(header));
    ldns_pkt_set_opcode(packet, (ldns_pkt_opcode)LDNS_OPCODE_WIRE(header));
    ldns_pkt_set_rd(packet, LDNS_RD_WIRE(header) != 0);
    ldns_pkt_set_qr(packet, true);
    ldns_pkt_rcode code = answer_query(&response, source);
    if (code == LDNS_RCODE_SERVFAIL && query->may_wait) return DNS_WAITS;
    ldns_pkt_set_rcode(packet, (uint8_t)code);
    *encoded = write_within_limit(&response);
    return *encoded != NULL ? DNS_ANSWERED : DNS_IGNORED;
}
