/* A plugin of qemu that prints how many instructions each function has run. benches/masternode-day builds it.
 * Debian has no package with qemu's header, so the few functions that it needs are declared here. */

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

void qemu_plugin_register_vcpu_tb_trans_cb(uint64_t id, void (*callback)(uint64_t id, void *block));
void qemu_plugin_register_vcpu_tb_exec_cb(void *block, void (*callback)(unsigned cpu, void *data), int flags, void *data);
void qemu_plugin_register_atexit_cb(uint64_t id, void (*callback)(uint64_t id, void *data), void *data);
size_t qemu_plugin_tb_n_insns(const void *block);
void *qemu_plugin_tb_get_insn(const void *block, size_t index);
const char *qemu_plugin_insn_symbol(const void *instruction);

const int qemu_plugin_version = API_VERSION;

struct counter {
    uint64_t runs, instructions;
    const char *function;
    struct counter *next;
};

static struct counter *counters;

static void on_run(unsigned, void *counter) { ((struct counter *)counter)->runs++; }

static void on_translate(uint64_t, void *block) {
    struct counter *counter = malloc(sizeof *counter);
    if (!counter) abort();
    const char *function = qemu_plugin_insn_symbol(qemu_plugin_tb_get_insn(block, 0));
    *counter = (struct counter){0, qemu_plugin_tb_n_insns(block), function ? function : "libc", counters};
    counters = counter;
    qemu_plugin_register_vcpu_tb_exec_cb(block, on_run, 0, counter);
}

static void on_end(uint64_t, void *) {
    for (struct counter *it = counters; it; it = it->next)
        fprintf(stderr, "%" PRIu64 " %s\n", it->runs * it->instructions, it->function);
}

int qemu_plugin_install(uint64_t id, const void *, int, char **) {
    qemu_plugin_register_vcpu_tb_trans_cb(id, on_translate);
    qemu_plugin_register_atexit_cb(id, on_end, NULL);
    return 0;
}
