import { isIP } from 'node:net';
import { volumeError } from './errors.ts';

/** The local driver's options, each with the other options that it requires. */
const required: Readonly<Record<string, readonly string[]>> = {
  type: ['device'],
  device: ['type'],
  o: ['device', 'type'],
};
/** The kernel cannot resolve host names, so the engine resolves the server's address for these file systems. */
const networkFileSystems = new Set(['nfs', 'nfs4', 'cifs', 'smb3']);

/** Validates the local driver's options, with Docker's messages. `size` is rejected because quotas are unsupported. */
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

/** Returns the `addr` option of a network file system if it is a host name that must be resolved. */
export function hostnameToResolve(options: Readonly<Record<string, string>>): string | undefined {
  if (!networkFileSystems.has(options.type ?? '')) return undefined;
  const address = /(?:^|,)addr=([^,]*)/.exec(options.o ?? '')?.[1] ?? '';
  return address === '' || isIP(address) !== 0 ? undefined : address;
}

/** Returns the mount(8) arguments that mount the volume's device on `target` without file system helper programs. */
export function mountArguments(
  options: Readonly<Record<string, string>>,
  target: string,
  address: string | undefined,
): string[] {
  const requested = options.o ?? '';
  const mountOptions = address === undefined ? requested : requested.replace(/(^|,)addr=[^,]*/, `$1addr=${address}`);
  const type = options.type === '' ? 'none' : (options.type ?? 'none');
  return ['-i', '-t', type, ...(mountOptions === '' ? [] : ['-o', mountOptions]), '--', options.device ?? '', target];
}
