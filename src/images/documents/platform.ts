import { arch } from 'node:process';
import { imageError } from '../errors.ts';

/** A platform in Go's terms, such as linux, amd64, v8. */
export interface Platform {
  readonly os: string;
  readonly architecture: string;
  readonly variant?: string;
}

const ARCHITECTURES: Readonly<Record<string, Platform>> = {
  x64: { os: 'linux', architecture: 'amd64' },
  arm64: { os: 'linux', architecture: 'arm64', variant: 'v8' },
  arm: { os: 'linux', architecture: 'arm', variant: 'v7' },
  ia32: { os: 'linux', architecture: '386' },
};

/** Common aliases of architecture names. */
const ARCHITECTURE_ALIASES: Readonly<Record<string, string>> = {
  x86_64: 'amd64',
  'x86-64': 'amd64',
  aarch64: 'arm64',
  armhf: 'arm/v7',
  armel: 'arm/v6',
  i386: '386',
};

/** The platform that this process runs on. */
export function hostPlatform(): Platform {
  return ARCHITECTURES[arch] ?? { os: 'linux', architecture: arch };
}

/** Parses `os[/arch[/variant]]`. An omitted OS or architecture defaults to the host's. */
export function parsePlatform(text: string, host: Platform): Platform {
  const invalidPlatform = () => imageError('image-platform-invalid', { platform: text });
  const parts = text.toLowerCase().split('/');
  if (parts.length > 3 || parts.some((part) => !/^[a-z0-9_.-]+$/.test(part))) throw invalidPlatform();
  const [first = '', second, third] = parts;
  const isOs = ['linux', 'windows', 'darwin', 'freebsd', 'wasi'].includes(first);
  if (!isOs && second !== undefined) throw invalidPlatform();
  const architecture = isOs ? second : first;
  if (architecture === undefined) return { ...host, os: first };
  const [name = '', variant = third] = (ARCHITECTURE_ALIASES[architecture] ?? architecture).split('/');
  return { os: isOs ? first : host.os, architecture: name, ...(variant === undefined ? {} : { variant }) };
}

/** Formats a platform for messages, such as `linux/arm64/v8`. */
export function platformName({ os, architecture, variant }: Platform): string {
  return [os, architecture, ...(variant ? [variant] : [])].join('/');
}

/**
 * Ranks how well an offered platform matches the requested one. 0 is the best match, and `undefined` means
 * incompatible. ARM hosts can run older variants. Old images have no platform and rank last.
 */
export function platformRank(offered: Platform | undefined, requested: Platform): number | undefined {
  if (offered === undefined) return 100;
  if (offered.os !== requested.os) return undefined;
  if (offered.architecture !== requested.architecture) {
    const is32BitArm = requested.architecture === 'arm64' && offered.architecture === 'arm';
    return is32BitArm ? 50 : undefined;
  }
  const offeredVariant = variantNumber(offered);
  const requestedVariant = variantNumber(requested);
  return offeredVariant > requestedVariant ? undefined : requestedVariant - offeredVariant;
}

/** The default variant is v7 for 32-bit ARM, v8 for 64-bit ARM and v1 for amd64. */
function variantNumber({ architecture, variant }: Platform): number {
  const defaultVariant = architecture === 'arm64' ? 8 : architecture === 'arm' ? 7 : 1;
  const digits = /^v(\d)/.exec(variant ?? '')?.[1];
  return digits === undefined ? defaultVariant : Number(digits);
}
