/*
 * The BPF programs that bypass the routing mesh's bridge. See mesh_bypass.h.
 *
 * They must forward no packet that bridge_table() in mesh.c or path_bridge_script() would drop. The
 * exception is a packet for an unknown node, which the tunnel drops.
 */
#include "net/balance/mesh_bypass.h"

#include <arpa/inet.h>
#include <linux/if_ether.h>
#include <linux/if_packet.h>
#include <linux/pkt_cls.h>
#include <netinet/ip.h>
#include <string.h>

#include "base/mem.h"
#include "net/balance/mesh_link.h"
#include "net/kernel/bpf.h"
#include "net/kernel/netns.h"

/* Offsets in a frame. The last two bytes of a node's MAC address are its number. */
#define DEST_NODE (ETH_ALEN - 2)
#define SOURCE_IP (ETH_HLEN + offsetof(struct iphdr, saddr))
#define DEST_IP (ETH_HLEN + offsetof(struct iphdr, daddr))

#define PATH_LAST 0x00ffffffu /* the last address of NET_PATH_RANGE */
#define SCRATCH (-8)          /* the offset of a variable on the program's stack */

/* A call or a load from the packet overwrites all registers before PACKET. */
enum reg { RESULT, ARG1, ARG2, ARG3, ARG4, ARG5, PACKET, DEVICE, VALUE, STACK = BPF_REG_10 };
enum label { TO_BRIDGE, REPLY, FORWARD };

struct program {
	LIST_OF(struct bpf_insn) code;
	LIST_OF(size_t) jumps[FORWARD + 1]; /* the instructions that jump to each label */
};

/* ---- Instructions ---- */

static void emit(struct program *p, uint8_t code, enum reg dst, enum reg src, int16_t offset,
		 uint32_t constant)
{
	*LIST_ADD(&p->code) = (struct bpf_insn){code, dst, src, offset, (int32_t)constant};
}

static void compute(struct program *p, enum reg dst, uint8_t op, uint32_t constant)
{
	emit(p, BPF_ALU | op, dst, 0, 0, constant);
}

static void copy(struct program *p, enum reg dst, enum reg src)
{
	emit(p, BPF_ALU64 | BPF_MOV | BPF_X, dst, src, 0, 0);
}

static void scratch_address(struct program *p, enum reg dst)
{
	copy(p, dst, STACK);
	emit(p, BPF_ALU64 | BPF_ADD, dst, 0, 0, (uint32_t)SCRATCH);
}

/* Loads a field into RESULT, in host byte order. A frame that is too short goes to the bridge. */
static void load(struct program *p, uint8_t size, uint32_t offset)
{
	emit(p, BPF_LD | BPF_ABS | size, 0, 0, 0, offset);
}

static void call(struct program *p, enum bpf_func_id helper)
{
	emit(p, BPF_JMP | BPF_CALL, 0, 0, 0, helper);
}

static void jump(struct program *p, uint8_t code, enum reg r, uint32_t constant, enum label to)
{
	*LIST_ADD(&p->jumps[to]) = p->code.n;
	emit(p, code, r, 0, 0, constant);
}

static void jump_if(struct program *p, enum reg r, uint8_t op, uint32_t constant, enum label to)
{
	jump(p, BPF_JMP32 | op, r, constant, to);
}

/* Defines a label. All jumps to it must precede it. */
static void label(struct program *p, enum label name)
{
	LIST_EACH (at, &p->jumps[name])
		p->code.v[*at].off = (int16_t)(p->code.n - *at - 1);
	free(p->jumps[name].v);
	memset(&p->jumps[name], 0, sizeof p->jumps[name]);
}

/* ---- Programs ---- */

/*
 * Loads the target's index into DEVICE, and checks that the frame is for this node's MAC address.
 * The kernel removes a deleted device from the map.
 */
static void program_begin(struct program *p, int device_map, uint32_t number)
{
	const struct net_mac mac = net_mesh_mac(number);
	uint32_t prefix;

	memcpy(&prefix, mac.b, sizeof prefix);
	copy(p, PACKET, ARG1);
	emit(p, BPF_ST | BPF_MEM | BPF_W, STACK, 0, SCRATCH, 0);
	emit(p, BPF_LD | BPF_DW, ARG1, BPF_PSEUDO_MAP_FD, 0, (uint32_t)device_map);
	emit(p, 0, 0, 0, 0, 0); /* the upper half of that constant */
	scratch_address(p, ARG2);
	call(p, BPF_FUNC_map_lookup_elem);
	jump(p, BPF_JMP | BPF_JEQ, RESULT, 0, TO_BRIDGE);
	emit(p, BPF_LDX | BPF_MEM | BPF_W, DEVICE, RESULT, 0, 0);
	load(p, BPF_W, 0);
	jump_if(p, RESULT, BPF_JNE, ntohl(prefix), TO_BRIDGE);
	load(p, BPF_H, DEST_NODE);
	jump_if(p, RESULT, BPF_JNE, number, TO_BRIDGE);
}

/* Redirects the packet to DEVICE, unless the last call failed. */
static void program_end(struct program *p, enum bpf_func_id redirect)
{
	jump_if(p, RESULT, BPF_JNE, 0, TO_BRIDGE);
	copy(p, ARG1, DEVICE);
	compute(p, ARG2, BPF_MOV, 0);
	call(p, redirect);
	emit(p, BPF_JMP | BPF_EXIT, 0, 0, 0, 0);
	label(p, TO_BRIDGE);
	compute(p, RESULT, BPF_MOV, TC_ACT_OK);
	emit(p, BPF_JMP | BPF_EXIT, 0, 0, 0, 0);
}

/*
 * Sends the host's packets to the other node of their pair address. The host's interface resolves
 * no neighbours, so a frame arrives with this node's MAC address as its destination.
 */
static void outbound_program(struct program *p, uint32_t number)
{
	load(p, BPF_W, DEST_IP);
	jump_if(p, RESULT, BPF_JLT, MESH_PAIR_BASE, REPLY);
	compute(p, RESULT, BPF_XOR, MESH_PAIR_BASE | number << MESH_NODE_BITS);
	jump(p, BPF_JMP | BPF_JA, 0, 0, FORWARD);

	label(p, REPLY);
	jump_if(p, RESULT, BPF_JLE, PATH_LAST, TO_BRIDGE);
	load(p, BPF_W, SOURCE_IP);
	compute(p, RESULT, BPF_XOR, MESH_PAIR_BASE | number);
	jump_if(p, RESULT, BPF_JSET, MESH_NODE_MASK, TO_BRIDGE);
	compute(p, RESULT, BPF_RSH, MESH_NODE_BITS);

	label(p, FORWARD); /* if the pair address names this node, RESULT is the other one */
	jump_if(p, RESULT, BPF_JGT, MESH_NODE_MASK, TO_BRIDGE);
	jump_if(p, RESULT, BPF_JEQ, 0, TO_BRIDGE);
	jump_if(p, RESULT, BPF_JEQ, number, TO_BRIDGE);
	compute(p, RESULT, BPF_END | BPF_TO_BE, 16);
	emit(p, BPF_STX | BPF_MEM | BPF_H, STACK, RESULT, SCRATCH, 0);
	copy(p, ARG1, PACKET);
	compute(p, ARG2, BPF_MOV, DEST_NODE);
	scratch_address(p, ARG3);
	compute(p, ARG4, BPF_MOV, sizeof(uint16_t));
	compute(p, ARG5, BPF_MOV, 0);
	call(p, BPF_FUNC_skb_store_bytes);
	program_end(p, BPF_FUNC_redirect);
}

/* Delivers the tunnel's packets to the host if they have a pair address and no loopback address. */
static void inbound_program(struct program *p)
{
	load(p, BPF_W, DEST_IP);
	copy(p, VALUE, RESULT);
	load(p, BPF_W, SOURCE_IP);
	jump_if(p, VALUE, BPF_JGE, MESH_PAIR_BASE, FORWARD);
	jump_if(p, RESULT, BPF_JLT, MESH_PAIR_BASE, TO_BRIDGE);
	copy(p, RESULT, VALUE);

	label(p, FORWARD); /* RESULT is the client's address */
	compute(p, RESULT, BPF_RSH, IN_CLASSA_NSHIFT);
	jump_if(p, RESULT, BPF_JEQ, IN_LOOPBACKNET, TO_BRIDGE);
	copy(p, ARG1, PACKET);
	compute(p, ARG2, BPF_MOV, PACKET_HOST);
	call(p, BPF_FUNC_skb_change_type);
	program_end(p, BPF_FUNC_redirect_peer);
}

/* ---- Loading ---- */

/* Returns the descriptor of a map that holds one device of the thread's namespace, or -errno. */
static int device_map_create(int index, struct err *e)
{
	const uint32_t key = 0;
	auto_close int map = -1;
	union bpf_attr attr;
	int rc;

	memset(&attr, 0, sizeof attr);
	attr.map_type = BPF_MAP_TYPE_DEVMAP;
	attr.key_size = sizeof key;
	attr.value_size = sizeof index;
	attr.max_entries = 1;
	map = bpf_call(BPF_MAP_CREATE, &attr, "create a BPF map", e);
	if (map < 0)
		return map;
	memset(&attr, 0, sizeof attr);
	attr.map_fd = (uint32_t)map;
	attr.key = (uintptr_t)&key;
	attr.value = (uintptr_t)&index;
	rc = bpf_call(BPF_MAP_UPDATE_ELEM, &attr, "add a device to a BPF map", e);
	return rc < 0 ? rc : TAKE_FD(map);
}

static int direction_install(int nl, const struct link *from, const struct link *to,
			     uint32_t number, struct err *e)
{
	auto_close int map = device_map_create(to->index, e);
	struct program p = {0};
	int rc;

	if (map < 0)
		return map;
	program_begin(&p, map, number);
	if (strcmp(from->name, MESH_PORT) == 0)
		outbound_program(&p, number);
	else
		inbound_program(&p);
	rc = bpf_filter_attach(nl,
			       &(struct bpf_filter){.name = "shoal_mesh",
						    .code = p.code.v,
						    .length = p.code.n,
						    .device = from->index,
						    .protocol = ETH_P_IP,
						    .priority = 1},
			       e);
	free(p.code.v);
	return rc;
}

int mesh_bypass_install(const struct segment *seg, uint32_t number, struct err *e)
{
	auto_visit visit = NETNS_VISIT_INIT;
	struct link port = {0}, tunnel = {0};
	int rc = netns_enter(&visit, seg->netns, e);

	if (rc == 0)
		rc = link_get(seg->nl, MESH_PORT, &port, e);
	if (rc == 0)
		rc = link_get(seg->nl, OVERLAY_TUNNEL, &tunnel, e);
	if (rc == 0)
		rc = direction_install(seg->nl, &port, &tunnel, number, e);
	return rc < 0 ? rc : direction_install(seg->nl, &tunnel, &port, number, e);
}
