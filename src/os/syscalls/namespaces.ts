// These functions change the calling thread while a synchronous callback runs. Only for a helper process that has no other purpose.
import { closeSync, openSync, writeFileSync } from 'node:fs';
import { call, callByNumber, native, tryCall } from './native.ts';
import { detachNamespaceDirectory } from './network-namespaces.ts';

const CLONE_VM = 0x100;
const CLONE_FILES = 0x400;
const CLONE_VFORK = 0x4000;
const CLONE_NEWNS = 0x20000;
const CLONE_NEWUTS = 0x4000000;
const CLONE_NEWIPC = 0x8000000;
const CLONE_NEWUSER = 0x10000000;
const CLONE_NEWNET = 0x40000000;
const MS_REC = 0x4000n;
const MS_SLAVE = 0x80000n;
const PR_GET_SECUREBITS = 27;
const PR_SET_SECUREBITS = 28;
const SECBIT_NO_SETUID_FIXUP = 4n;
const AF_INET = 2;
const SOCK_DGRAM = 2;
const SIOCSIFFLAGS = 0x8914n;
const IFF_UP = 1;
const IFNAMSIZ = 16;
const IFREQ_BYTES = 40;
/** Makes `waitpid` accept a child that sends no signal when it exits. */
const WAIT_FOR_ALL = 0x40000000;
/** Leaves an ID of `setresuid` as it is. */
const UNCHANGED = -1;
const RLIMITS = { nproc: 6, memlock: 8, sigpending: 11, msgqueue: 12 } as const;
const RLIM_INFINITY = 2n ** 64n - 1n;
/** The child calls one function, but a signal handler could also run there. */
const CHILD_STACK_BYTES = 64 * 1024;

/**
 * Runs `work` in new mount, IPC and UTS namespaces. They last as long as the processes that it starts, and their mounts never appear on
 * the host. They do not have the mounts of named network namespaces. Afterward, the working directory is `/`.
 *
 * @param network The path of the network namespace to enter. The default is a new one that has only loopback.
 */
export function inNewNamespaces<Result>(network: string | undefined, work: () => Result): Result {
  using files = new DisposableStack();
  const open = (path: string) => files.adopt(openSync(path, 'r'), closeSync);
  const homes = ['mnt', 'ipc', 'uts', 'net'].map((type) => open(`/proc/thread-self/ns/${type}`));
  call('unshare', CLONE_NEWNS | CLONE_NEWIPC | CLONE_NEWUTS);
  try {
    call('mount', 'none', '/', null, MS_REC | MS_SLAVE, null);
    if (network === undefined) enterNewNetwork();
    else call('setns', open(network), CLONE_NEWNET);
    detachNamespaceDirectory();
    return work();
  } finally {
    // The next caller must not inherit these namespaces.
    if (homes.some((home) => tryCall('setns', home, 0) < 0)) process.exit(1);
  }
}

function enterNewNetwork(): void {
  call('unshare', CLONE_NEWNET);
  // See netdevice(7) for the layout of `struct ifreq`.
  const request = Buffer.alloc(IFREQ_BYTES);
  request.write('lo');
  request.writeUInt16LE(IFF_UP, IFNAMSIZ);
  const socket = call('socket', AF_INET, SOCK_DGRAM, 0);
  try {
    call('ioctl', socket, SIOCSIFFLAGS, request);
  } finally {
    closeSync(socket);
  }
}

/** Runs `work` with `id` as the user and group for file access. The thread keeps its capabilities. */
export function withFileSystemId(id: number, work: () => void): void {
  using changes = keepCapabilities();
  changes.adopt(call('setfsuid', id), (previous) => call('setfsuid', previous));
  changes.adopt(call('setfsgid', id), (previous) => call('setfsgid', previous));
  work();
}

/** Lets the thread change its user without losing its capabilities, until the result is disposed of. */
function keepCapabilities(): DisposableStack {
  const changes = new DisposableStack();
  const secureBits = BigInt(call('prctl', PR_GET_SECUREBITS, 0n, 0n, 0n, 0n));
  call('prctl', PR_SET_SECUREBITS, secureBits | SECBIT_NO_SETUID_FIXUP, 0n, 0n, 0n);
  changes.defer(() => call('prctl', PR_SET_SECUREBITS, secureBits, 0n, 0n, 0n));
  return changes;
}

/** The kernel takes the owner and the overall limits of a user namespace from the process that creates it. */
export interface NamespaceCreator {
  readonly user: number;
  /** Each is a number or `unlimited`. The default is the limit of this process. */
  readonly rlimits: Readonly<Partial<Record<keyof typeof RLIMITS, string>>>;
}

/**
 * Returns the descriptor of a new user namespace. The caller must be root.
 *
 * @param idMap The content of its `uid_map` and `gid_map`.
 */
export function openNewUserNamespace(creator: NamespaceCreator, idMap: string): number {
  const pid = createZombieInUserNamespace(creator);
  try {
    for (const name of ['uid_map', 'gid_map']) writeFileSync(`/proc/${pid}/${name}`, idMap);
    return openSync(`/proc/${pid}/ns/user`, 'r');
  } finally {
    call('waitpid', pid, null, WAIT_FOR_ALL);
  }
}

/**
 * A process with threads cannot enter a new user namespace, so this needs a child. The child shares this process's memory instead
 * of copying it, calls one harmless function of the C library, and exits. Its namespace lasts until it is reaped.
 */
function createZombieInUserNamespace({ user, rlimits }: NamespaceCreator): number {
  const { functions } = native();
  // Debian and Ubuntu can forbid new user namespaces to a process without CAP_SYS_ADMIN.
  using changes = keepCapabilities();
  for (const [name, resource] of Object.entries(RLIMITS)) {
    const limit = rlimits[name as keyof typeof RLIMITS];
    if (limit !== undefined) changes.use(setSoftLimit(resource, limit === 'unlimited' ? RLIM_INFINITY : BigInt(limit)));
  }
  callByNumber('setresuid', user, user, UNCHANGED);
  changes.defer(() => callByNumber('setresuid', 0, 0, UNCHANGED));
  const stack = changes.adopt(functions.malloc(BigInt(CHILD_STACK_BYTES)), functions.free);
  const flags = CLONE_NEWUSER | CLONE_VM | CLONE_FILES | CLONE_VFORK;
  return call('clone', functions.getpid.pointer, stack + BigInt(CHILD_STACK_BYTES), flags, null);
}

/** Changes a limit of the whole process, until the result is disposed of. It raises the hard limit if necessary. */
function setSoftLimit(resource: number, limit: bigint): Disposable {
  const previous = new BigUint64Array(2);
  call('getrlimit', resource, previous);
  const [, hard = 0n] = previous;
  call('setrlimit', resource, BigUint64Array.of(limit, limit > hard ? limit : hard));
  return { [Symbol.dispose]: () => void call('setrlimit', resource, previous) };
}
