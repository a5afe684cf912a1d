/** Kernel paths that Docker masks in containers because they expose or affect the host. */
export const maskedPaths: readonly string[] = [
  '/proc/acpi',
  '/proc/asound',
  '/proc/interrupts',
  '/proc/kcore',
  '/proc/keys',
  '/proc/latency_stats',
  '/proc/sched_debug',
  '/proc/scsi',
  '/proc/timer_list',
  '/proc/timer_stats',
  '/sys/devices/virtual/powercap',
  '/sys/firmware',
];

/** Kernel files that containers may read but not write. */
export const readonlyPaths: readonly string[] = [
  '/proc/bus',
  '/proc/fs',
  '/proc/irq',
  '/proc/sys',
  '/proc/sysrq-trigger',
];

interface DeviceRule {
  readonly allow: boolean;
  readonly type?: 'a' | 'c' | 'b';
  readonly major?: number;
  readonly minor?: number;
  readonly access: string;
}

const allowCharacterDevice = (major: number, minor?: number): DeviceRule => ({
  allow: true,
  type: 'c',
  major,
  ...(minor === undefined ? {} : { minor }),
  access: 'rwm',
});

/** Docker's default device allowlist. A container may create any device node, but can open only these devices. */
export const deviceRules: readonly DeviceRule[] = [
  { allow: false, access: 'rwm' },
  allowCharacterDevice(1, 3), // null
  allowCharacterDevice(1, 5), // zero
  allowCharacterDevice(1, 7), // full
  allowCharacterDevice(1, 8), // random
  allowCharacterDevice(1, 9), // urandom
  allowCharacterDevice(5, 0), // tty
  allowCharacterDevice(5, 1), // console
  allowCharacterDevice(5, 2), // ptmx
  allowCharacterDevice(136), // pts
  { allow: true, type: 'c', access: 'm' },
  { allow: true, type: 'b', access: 'm' },
];
