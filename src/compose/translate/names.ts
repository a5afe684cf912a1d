/** Compose accepts names that a cluster does not, such as long ones and those with dots. */
import { checkDnsName, checkSecretName } from '../../model/index.ts';
import { failureOf } from './context.ts';

/** With the hash, a name has at most 63 characters. */
const MAX_STEM_LENGTH = 54;

/** Returns the name of a service or a network on the cluster. A valid name stays as it is. */
export function dnsName(name: string): string {
  return failureOf(() => checkDnsName(name)) === undefined ? name : substitute(name);
}

/** Returns the name on the cluster of the service that has this key in the Compose files. */
export function serviceNameOf(stack: string, key: string): string {
  return dnsName(`${stack}_${key}`);
}

/** Like `dnsName`, for a secret or a config. */
export function secretName(name: string): string {
  return failureOf(() => checkSecretName(name)) === undefined ? name : substitute(name);
}

function substitute(name: string): string {
  const stem = name.replace(/[^\w-]/g, '-').slice(0, MAX_STEM_LENGTH);
  return `${stem}-${shortHash(name)}`.replace(/^[_-]+/, '');
}

/** Returns FNV-1a in eight hexadecimal digits. It only tells names apart, and two objects with one name are an error. */
export function shortHash(text: string): string {
  let hash = 0x811c9dc5;
  for (let index = 0; index < text.length; index++) hash = Math.imul(hash ^ text.charCodeAt(index), 0x01000193);
  return (hash >>> 0).toString(16).padStart(8, '0');
}
