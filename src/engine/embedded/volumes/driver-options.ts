import { isIP } from 'node:net';
import { volumeError } from './errors.ts';

/** What else must be given with an option of the local driver. */
const required: Readonly<Record<string, readonly string[]>> = {
  type: ['device'],
  device: ['type'],
  o: ['device', 'type'],
};
/** File systems whose kernel code can't look up names: the address is looked up before they are mounted. */
const remote = new Set(['nfs', 'nfs4', 'cifs', 'smb3']);

/** Refuses options that the local driver does not have, in Docker's words. A limit in bytes needs quotas of the disk, which are not built. */
export function checkDriverOptions(name: string, options: Readonly<Record<string, string>>): void {
  for (const option of Object.keys(options)) {
    if (option === 'size') throw volumeError('volume-size-option', { name });
    if (required[option] === undefined) throw volumeError('volume-option-unknown', { name, option });
  }
  for (const option of Object.keys(options)) {
    const missing = required[option]?.find((other) => !(other in options));
    if (missing !== undefined) throw volumeError('volume-option-missing', { name, option: missing });
  }
}

/** A host name in the option `addr` of a network file system, which must be replaced by its address. */
export function nameToResolve(options: Readonly<Record<string, string>>): string | undefined {
  if (!remote.has(options.type ?? '')) return undefined;
  const address = /(?:^|,)addr=([^,]*)/.exec(options.o ?? '')?.[1] ?? '';
  return address === '' || isIP(address) !== 0 ? undefined : address;
}

/** Arguments of mount(8) that mount the volume's device on `target` by the kernel alone, without programs of file systems. */
export function mountArguments(
  options: Readonly<Record<string, string>>,
  target: string,
  address: string | undefined,
): string[] {
  const given = options.o ?? '';
  const words = address === undefined ? given : given.replace(/(^|,)addr=[^,]*/, `$1addr=${address}`);
  const type = options.type === '' ? 'none' : (options.type ?? 'none');
  return ['-i', '-t', type, ...(words === '' ? [] : ['-o', words]), '--', options.device ?? '', target];
}
