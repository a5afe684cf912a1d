import { describe, expect, test } from 'vitest';
import { allCapabilities, defaultCapabilities, parseCapabilityMask, resolveCapabilities } from './capabilities.ts';
import { parseSecurityOptions } from './plan.ts';
import { limitCeilings, parseLimits, resolveUlimits, UNLIMITED } from './rlimits.ts';
import { parseSeccompProfile, resolveDefaultSeccomp, resolveSeccomp, type SeccompProfile } from './seccomp.ts';

const all = new Set(allCapabilities);

describe('capabilities', () => {
  test("defaults to Docker's 14 capabilities", () => {
    expect(resolveCapabilities([], [], all)).toHaveLength(14);
    expect(parseCapabilityMask('00000000a80425fb')).toEqual(new Set(defaultCapabilities));
  });

  test.each([
    { add: ['NET_ADMIN'], drop: [], has: ['CAP_NET_ADMIN', 'CAP_CHOWN'], excludes: ['CAP_SYS_ADMIN'] },
    { add: ['cap_sys_time'], drop: ['ALL'], has: ['CAP_SYS_TIME'], excludes: ['CAP_CHOWN'] },
    { add: ['ALL'], drop: ['net_raw'], has: ['CAP_SYS_ADMIN'], excludes: ['CAP_NET_RAW'] },
    { add: [], drop: ['CHOWN'], has: ['CAP_KILL'], excludes: ['CAP_CHOWN'] },
  ])('add $add drop $drop', ({ add, drop, has, excludes }) => {
    const resolved: readonly string[] = resolveCapabilities(add, drop, all);
    expect(resolved).toEqual(expect.arrayContaining(has));
    for (const name of excludes) expect(resolved).not.toContain(name);
  });

  test('omits capabilities that the host does not have from ALL, and rejects them by name', () => {
    const limited = new Set(allCapabilities.filter((name) => name !== 'CAP_SYS_RESOURCE'));
    expect(resolveCapabilities(['ALL'], [], limited)).not.toContain('CAP_SYS_RESOURCE');
    expect(() => resolveCapabilities(['SYS_RESOURCE'], [], limited)).toThrow('CAP_SYS_RESOURCE');
    expect(() => resolveCapabilities(['FLY'], [], all)).toThrow('invalid CapAdd: unknown capability: "FLY"');
  });
});

const target = { capabilities: defaultCapabilities, architecture: 'amd64', kernel: '6.1.0' } as const;
const profile: SeccompProfile = {
  defaultAction: 'SCMP_ACT_ERRNO',
  defaultErrnoRet: 38,
  syscalls: [
    { names: ['read', 'mount', 'clone', 'clone3', 'keyctl', 'unshare'], action: 'SCMP_ACT_ALLOW', args: null },
    { names: ['arch_prctl'], action: 'SCMP_ACT_ALLOW', includes: { arches: ['amd64'] } },
    { names: ['set_tls'], action: 'SCMP_ACT_ALLOW', includes: { arches: ['arm64'] } },
    { names: ['bpf'], action: 'SCMP_ACT_ALLOW', includes: { caps: ['CAP_SYS_ADMIN'] } },
    { names: ['bpf'], action: 'SCMP_ACT_ERRNO', errnoRet: 1, excludes: { caps: ['CAP_SYS_ADMIN'] } },
    { names: ['ptrace'], action: 'SCMP_ACT_ALLOW', includes: { minKernel: '4.8' } },
    { names: ['future'], action: 'SCMP_ACT_ALLOW', includes: { minKernel: '6.2' } },
  ],
};

/** Returns the filter's actions for a system call, ignoring argument conditions. */
function actionsFor(resolved: ReturnType<typeof resolveSeccomp>, name: string): Array<[string, number | undefined]> {
  return resolved.syscalls
    .filter(({ names }) => names.includes(name))
    .map(({ action, errnoRet }) => [action, errnoRet]);
}

describe('seccomp', () => {
  test('selects rules by their conditions and strips the conditions', () => {
    const resolved = resolveSeccomp(profile, target);
    expect(resolved.syscalls.map(({ names }) => names.join())).toEqual([
      'read,mount,clone,clone3,keyctl,unshare',
      'arch_prctl',
      'bpf',
      'ptrace',
    ]);
    expect(resolved.architectures).toEqual(['SCMP_ARCH_X86_64']);
    expect(JSON.stringify(resolved)).not.toMatch(/includes|excludes|null/);
  });

  test('covers the 32-bit architecture by default, and those that a custom profile names', () => {
    const arm64 = { ...target, architecture: 'arm64' } as const;
    expect(resolveDefaultSeccomp(profile, arm64).architectures).toEqual(['SCMP_ARCH_AARCH64', 'SCMP_ARCH_ARM']);
    const archMap = [{ architecture: 'SCMP_ARCH_X86_64', subArchitectures: ['SCMP_ARCH_X86'] }];
    expect(resolveSeccomp({ ...profile, archMap }, target).architectures).toEqual([
      'SCMP_ARCH_X86_64',
      'SCMP_ARCH_X86',
    ]);
    expect(resolveSeccomp({ ...profile, archMap }, arm64).architectures).toEqual(['SCMP_ARCH_AARCH64']);
  });

  test('denies namespace, mount and keyring calls by default, as Docker does', () => {
    const resolved = resolveDefaultSeccomp(profile, target);
    for (const name of ['mount', 'unshare', 'setns', 'keyctl', 'io_uring_setup'])
      expect(actionsFor(resolved, name), name).toEqual([['SCMP_ACT_ERRNO', 1]]);
    expect(actionsFor(resolved, 'clone3')).toEqual([['SCMP_ACT_ERRNO', 38]]);
    expect(resolved.syscalls.find(({ names }) => names.includes('clone'))?.args).toEqual([
      { index: 0, value: 2_114_060_288, valueTwo: 0, op: 'SCMP_CMP_MASKED_EQ' },
    ]);
    expect(actionsFor(resolved, 'read')).toEqual([['SCMP_ACT_ALLOW', undefined]]);
  });

  test('allows namespace and mount calls with CAP_SYS_ADMIN, but still denies keyring calls', () => {
    const resolved = resolveDefaultSeccomp(profile, {
      ...target,
      capabilities: [...defaultCapabilities, 'CAP_SYS_ADMIN'],
    });
    for (const name of ['mount', 'unshare', 'clone', 'clone3'])
      expect(actionsFor(resolved, name), name).toEqual([['SCMP_ACT_ALLOW', undefined]]);
    expect(actionsFor(resolved, 'keyctl')).toEqual([['SCMP_ACT_ERRNO', 1]]);
  });

  test('has exactly one rule for each ioctl, which denies those of btrfs except for reflinks', () => {
    const rules = resolveDefaultSeccomp(profile, target).syscalls.filter(({ names }) => names.includes('ioctl'));
    const outcomeOf = (request: number) =>
      rules
        .filter(({ args = [] }) => args.every(({ value, valueTwo }) => (request & Number(value)) === valueTwo))
        .map(({ errnoRet }) => errnoRet ?? 'allowed')
        .join();
    const requests = Array.from({ length: 2 ** 16 }, (_, request) => request);
    const denied = requests.filter((request) => request >> 8 === 0x94 && ![0x9409, 0x940d, 0x9436].includes(request));
    const byOutcome = Map.groupBy(requests, outcomeOf);
    expect([...byOutcome.keys()]).toEqual(['allowed', '25']);
    expect(byOutcome.get('25')).toEqual(denied);
    expect([0x40049409, 0x5000940e].map(outcomeOf)).toEqual(['allowed', '25']);
  });

  test.each(['{', '[]', '{"defaultAction":"x","syscalls":5}', '{"defaultAction":"x","syscalls":[{}]}'])(
    'rejects the profile %s',
    (text) => {
      expect(() => parseSeccompProfile(text, 'this container')).toThrow(
        /decoding seccomp profile of this container failed/,
      );
    },
  );
});

test('parses security options with either separator and rejects unsupported ones', () => {
  expect(parseSecurityOptions([])).toEqual({ noNewPrivileges: false, seccomp: { kind: 'default' } });
  expect(parseSecurityOptions(['no-new-privileges', 'seccomp=unconfined', 'apparmor:mine'])).toEqual({
    noNewPrivileges: true,
    seccomp: { kind: 'unconfined' },
    appArmorProfile: 'mine',
  });
  expect(parseSecurityOptions(['no-new-privileges:false', 'seccomp={"a":1}'])).toMatchObject({
    noNewPrivileges: false,
    seccomp: { kind: 'profile', text: '{"a":1}' },
  });
  expect(() => parseSecurityOptions(['label=type:x'])).toThrow('SELinux labels cannot be applied');
});

describe('ulimits', () => {
  const ceilings = parseLimits(
    [
      'Limit                     Soft Limit           Hard Limit           Units',
      'Max open files            20000                20000                files',
      'Max cpu time              unlimited            unlimited            seconds',
    ].join('\n'),
  );

  test("are rejected above the daemon's limits", () => {
    expect(ceilings.get('nofile')).toBe(20_000n);
    expect(ceilings.get('cpu')).toBe(UNLIMITED);
    expect(() => resolveUlimits([{ Name: 'nofile', Soft: 1024, Hard: 99_999 }], ceilings)).toThrow('at most 20000');
    expect(resolveUlimits([{ Name: 'memlock', Soft: -1, Hard: -1 }], new Map())).toEqual([
      { type: 'RLIMIT_MEMLOCK', soft: UNLIMITED, hard: UNLIMITED },
    ]);
  });

  test("never exceed the kernel's maximum for open files", () => {
    const requested = [{ Name: 'nofile', Soft: 1024, Hard: -1 }];
    for (const [mayRaise, hard] of [
      [true, 1_048_576n],
      [false, 20_000n],
    ] as const)
      expect(resolveUlimits(requested, limitCeilings(ceilings, mayRaise, 1_048_576n))).toEqual([
        { type: 'RLIMIT_NOFILE', soft: 1024n, hard },
      ]);
    expect(limitCeilings(ceilings, true, 1_048_576n).has('cpu')).toBe(false);
    expect(limitCeilings(new Map([['nofile', UNLIMITED]]), false, 4096n).get('nofile')).toBe(4096n);
  });

  test('are rejected if the name is unknown or the soft limit exceeds the hard limit', () => {
    expect(() => resolveUlimits([{ Name: 'wings', Soft: 1, Hard: 1 }], ceilings)).toThrow('invalid ulimit wings');
    expect(() => resolveUlimits([{ Name: 'nofile', Soft: 5, Hard: 2 }], ceilings)).toThrow(
      'soft limit must be less than or equal',
    );
  });
});
