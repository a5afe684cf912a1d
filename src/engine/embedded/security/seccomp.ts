import { isOlderVersion, messageOf, type RucheError } from '../../../base/index.ts';
import { embeddedError } from '../errors.ts';
import type { OciSeccomp, OciSeccompRule } from '../spec/oci.ts';
import type { Capability } from './capabilities.ts';

/** A seccomp profile in Docker's format: OCI rules with conditions on capabilities, architecture and kernel version. */
export interface SeccompProfile {
  readonly defaultAction: string;
  readonly defaultErrnoRet?: number;
  readonly architectures?: readonly string[] | null;
  /** For each native architecture, the others whose programs may run on it. */
  readonly archMap?: ReadonlyArray<{
    readonly architecture?: string;
    readonly subArchitectures?: readonly string[] | null;
  } | null> | null;
  readonly syscalls: readonly ProfileRule[];
}

interface Condition {
  readonly caps?: readonly string[];
  readonly arches?: readonly string[];
  readonly minKernel?: string;
}

interface ProfileRule extends Omit<OciSeccompRule, 'args'> {
  readonly name?: string;
  readonly args?: OciSeccompRule['args'] | null;
  readonly includes?: Condition;
  readonly excludes?: Condition;
}

export interface SeccompTarget {
  readonly capabilities: readonly Capability[];
  readonly architecture: 'amd64' | 'arm64';
  /** The version without its suffix. */
  readonly kernel: string;
}

/** The architectures of the default filter. A program of any other, such as x32, is killed. */
const architectureNames = {
  amd64: { native: 'SCMP_ARCH_X86_64', companion: 'SCMP_ARCH_X86' },
  arm64: { native: 'SCMP_ARCH_AARCH64', companion: 'SCMP_ARCH_ARM' },
} as const;

/**
 * System calls that Docker allows only with a capability, but that the packaged profile (Debian's
 * golang-github-containers-common) always allows. Without the capability they fail with EPERM. `clone3` fails with
 * ENOSYS instead, so that libc falls back to `clone`, whose flags the filter can inspect.
 */
const capabilityRules: ReadonlyArray<{ readonly caps: readonly Capability[]; readonly names: readonly string[] }> = [
  {
    caps: ['CAP_SYS_ADMIN'],
    names: [
      'fsconfig',
      'fsmount',
      'fsopen',
      'fspick',
      'mount',
      'mount_setattr',
      'move_mount',
      'open_tree',
      'setns',
      'sethostname',
      'umount',
      'umount2',
      'unshare',
    ],
  },
  { caps: ['CAP_SYS_ADMIN', 'CAP_SYSLOG'], names: ['syslog'] },
  { caps: ['CAP_SYS_BOOT'], names: ['reboot'] },
  { caps: ['CAP_SYS_NICE'], names: ['get_mempolicy', 'mbind', 'set_mempolicy', 'set_mempolicy_home_node'] },
  { caps: ['CAP_SYS_PTRACE'], names: ['pidfd_getfd'] },
];
/** System calls that Docker's profile denies regardless of capabilities. */
const neverAllowed: readonly string[] = [
  'add_key',
  'io_uring_enter',
  'io_uring_register',
  'io_uring_setup',
  'keyctl',
  'pivot_root',
  'request_key',
  'swapoff',
  'swapon',
  'userfaultfd',
];
/**
 * On 32-bit x86, this call takes the address family from memory, where a filter cannot read it. Every program, also a 64-bit one,
 * could use it to evade `socketRules`. The separate calls, such as `socket`, remain.
 */
const SOCKET_MULTIPLEXER = 'socketcall';
const EPERM = 1;
const EINVAL = 22;
const ENOTTY = 25;
const ENOSYS = 38;
/** All CLONE_NEW* flags that `clone` accepts. */
const NAMESPACE_FLAGS = 0x7e020000;
const AF_NETLINK = 16;
const AF_ALG = 38;
const AF_VSOCK = 40;
const NETLINK_AUDIT = 9;
/**
 * All other address families of Linux 6, as blocks whose size is a power of two and divides their first number. One rule matches a whole
 * block. That matters because runc compiles the filter for every start, exec and health check.
 */
const ORDINARY_FAMILIES: ReadonlyArray<readonly [first: number, size: number]> = [
  [0, 16],
  [17, 1],
  [18, 2],
  [20, 4],
  [24, 8],
  [32, 4],
  [36, 2],
  [39, 1],
  [41, 1],
  [42, 2],
  [44, 2],
];

/** Compares only the lower 32 bits, as the kernel does. With higher bits set, a denied family would pass a test such as "greater than". */
function familyIn(first: number, size = 1) {
  return { index: 0, value: 2 ** 32 - size, valueTwo: first, op: 'SCMP_CMP_MASKED_EQ' };
}

/** Denies the kernel's crypto API (CVE-2026-31431) and sockets to the hypervisor, as Docker does. */
function socketRules(mayAudit: boolean): OciSeccompRule[] {
  const allow = { names: ['socket'], action: 'SCMP_ACT_ALLOW' };
  const deny = { names: ['socket'], action: 'SCMP_ACT_ERRNO' };
  const isNetlink = familyIn(AF_NETLINK);
  const isAudit = { index: 2, value: NETLINK_AUDIT, valueTwo: 0, op: 'SCMP_CMP_EQ' };
  // As in the packaged profile, EINVAL tells programs such as sudo to work without auditing.
  const netlinkWithoutAudit = [
    { ...deny, errnoRet: EINVAL, args: [isNetlink, isAudit] },
    { ...allow, args: [isNetlink, { ...isAudit, op: 'SCMP_CMP_NE' }] },
  ];
  return [
    ...ORDINARY_FAMILIES.map(([first, size]) => ({ ...allow, args: [familyIn(first, size)] })),
    ...[AF_ALG, AF_VSOCK].map((family) => ({ ...deny, errnoRet: EPERM, args: [familyIn(family)] })),
    ...(mayAudit ? [{ ...allow, args: [isNetlink] }] : netlinkWithoutAudit),
  ];
}

/** The type of the ioctls of btrfs. A request has its type in the second byte, and its number in the first. */
const BTRFS_IOCTL_TYPE = 0x94;
/** The numbers of FICLONE, FICLONERANGE and FIDEDUPERANGE, which have that type on every file system with reflinks. */
const REFLINK_IOCTLS: readonly number[] = [9, 13, 54];

/**
 * Denies the ioctls of btrfs, except those for reflinks. They need no privilege, and with them a container could create
 * a subvolume, which snapshots omit, or keep the pool that it shares with other stacks busy. They fail with ENOTTY, as
 * on any other file system.
 *
 * libseccomp has no order of rules and no negated mask. The requests are therefore halved, bit by bit, into blocks that
 * are either allowed or denied as a whole.
 */
function ioctlRules(): OciSeccompRule[] {
  const allBits = 0xffff;
  const btrfsRequests = Array.from({ length: 256 }, (_, number) => (BTRFS_IOCTL_TYPE << 8) | number);
  const denied = btrfsRequests.filter((request) => !REFLINK_IOCTLS.includes(request & 0xff));
  const rulesOf = (first: number, size: number): OciSeccompRule[] => {
    const mask = allBits & ~(size - 1);
    const deniedCount = denied.filter((request) => (request & mask) === first).length;
    const block = { names: ['ioctl'], args: [{ index: 1, value: mask, valueTwo: first, op: 'SCMP_CMP_MASKED_EQ' }] };
    if (deniedCount === 0) return [{ ...block, action: 'SCMP_ACT_ALLOW' }];
    if (deniedCount === size) return [{ ...block, action: 'SCMP_ACT_ERRNO', errnoRet: ENOTTY }];
    return [...rulesOf(first, size / 2), ...rulesOf(first + size / 2, size / 2)];
  };
  return rulesOf(0, allBits + 1);
}

function matchesIncludes(condition: Condition, target: SeccompTarget): boolean {
  const { caps, arches, minKernel } = condition;
  if (caps?.length && !caps.every((name) => target.capabilities.some((has) => has === name))) return false;
  if (arches?.length && !arches.includes(target.architecture)) return false;
  return !minKernel || !isOlderVersion(target.kernel, minKernel);
}

function matchesExcludes(condition: Condition, target: SeccompTarget): boolean {
  const { caps, arches } = condition;
  return (
    (caps ?? []).some((name) => target.capabilities.some((has) => has === name)) ||
    (arches ?? []).includes(target.architecture)
  );
}

/** Returns the native architecture, and the others that the profile names for it. */
function architecturesOf({ architectures, archMap }: SeccompProfile, target: SeccompTarget): string[] {
  const { native } = architectureNames[target.architecture];
  const mapped = archMap?.find((entry) => entry?.architecture === native)?.subArchitectures;
  return [...new Set([native, architectures ?? [], mapped ?? []].flat())];
}

/** Selects the rules of a profile that apply to a container and converts them to the OCI format. */
export function resolveSeccomp(profile: SeccompProfile, target: SeccompTarget): OciSeccomp {
  const syscalls = profile.syscalls
    .filter((rule) => matchesIncludes(rule.includes ?? {}, target) && !matchesExcludes(rule.excludes ?? {}, target))
    .map(({ name, names, action, errnoRet, args }) => ({
      names: names ?? (name === undefined ? [] : [name]),
      action,
      ...(errnoRet === undefined ? {} : { errnoRet }),
      ...(args?.length ? { args } : {}),
    }));
  return {
    defaultAction: profile.defaultAction,
    ...(profile.defaultErrnoRet === undefined ? {} : { defaultErrnoRet: profile.defaultErrnoRet }),
    architectures: architecturesOf(profile, target),
    syscalls,
  };
}

/** Resolves the packaged profile and adds the restrictions of Docker's default profile, and those for btrfs. */
export function resolveDefaultSeccomp(profile: SeccompProfile, target: SeccompTarget): OciSeccomp {
  const resolved = resolveSeccomp(profile, target);
  const has = (names: readonly Capability[]): boolean => names.some((name) => target.capabilities.includes(name));
  const allowed = capabilityRules.filter((rule) => has(rule.caps)).flatMap((rule) => rule.names);
  const denied = capabilityRules.flatMap((rule) => rule.names).filter((name) => !allowed.includes(name));
  const isAdmin = has(['CAP_SYS_ADMIN']);
  const overridden = new Set([...allowed, ...denied, ...neverAllowed, 'clone', 'clone3', 'socket', SOCKET_MULTIPLEXER]);
  // A container that may mount file systems, such as Docker in Docker, may also manage them.
  if (!isAdmin) overridden.add('ioctl');
  const inherited = resolved.syscalls
    .map((rule) => ({ ...rule, names: rule.names.filter((name) => !overridden.has(name)) }))
    .filter((rule) => rule.names.length > 0);
  const cloneRules: OciSeccompRule[] = isAdmin
    ? [{ names: ['clone', 'clone3'], action: 'SCMP_ACT_ALLOW' }]
    : [
        {
          names: ['clone'],
          action: 'SCMP_ACT_ALLOW',
          args: [{ index: 0, value: NAMESPACE_FLAGS, valueTwo: 0, op: 'SCMP_CMP_MASKED_EQ' }],
        },
        { names: ['clone3'], action: 'SCMP_ACT_ERRNO', errnoRet: ENOSYS },
      ];
  return {
    ...resolved,
    architectures: Object.values(architectureNames[target.architecture]),
    syscalls: [
      // libseccomp derives rules for the multiplexer from those for the separate calls, unless it already has one without conditions.
      { names: [SOCKET_MULTIPLEXER], action: 'SCMP_ACT_ERRNO', errnoRet: EPERM },
      ...inherited,
      ...(allowed.length > 0 ? [{ names: allowed, action: 'SCMP_ACT_ALLOW' }] : []),
      { names: [...denied, ...neverAllowed], action: 'SCMP_ACT_ERRNO', errnoRet: EPERM },
      ...cloneRules,
      ...socketRules(has(['CAP_AUDIT_WRITE'])),
      ...(isAdmin ? [] : ioctlRules()),
    ],
  };
}

/** Parses a profile in Docker's format, as sent by `docker run --security-opt seccomp=FILE`. */
export function parseSeccompProfile(text: string, where: string): SeccompProfile {
  const invalidProfile = (reason: string): RucheError => embeddedError('container-seccomp-invalid', { where, reason });
  let profile: unknown;
  try {
    profile = JSON.parse(text);
  } catch (cause) {
    throw invalidProfile(messageOf(cause));
  }
  if (typeof profile !== 'object' || profile === null || !('defaultAction' in profile))
    throw invalidProfile('defaultAction is missing');
  // Validated below. runc validates the contents of each rule.
  const { syscalls, archMap } = profile as { syscalls?: unknown; archMap?: unknown };
  if (!Array.isArray(archMap ?? [])) throw invalidProfile('archMap is not a list');
  if (syscalls !== undefined && syscalls !== null && !Array.isArray(syscalls))
    throw invalidProfile('syscalls is not a list');
  for (const rule of syscalls ?? []) {
    if (typeof rule !== 'object' || rule === null || !('action' in rule))
      throw invalidProfile('a syscalls rule has no action');
  }
  return { ...(profile as SeccompProfile), syscalls: (syscalls ?? []) as readonly ProfileRule[] };
}
