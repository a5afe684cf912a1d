import { embeddedError } from '../errors.ts';
import type { ResolvedMount } from '../volumes/volume-record.ts';

/** Reports whether mounts that the container makes below this mount must appear on the host. */
export function isSharedMount(mount: ResolvedMount): mount is ResolvedMount & { readonly kind: 'bind' } {
  return mount.kind === 'bind' && mount.propagation.endsWith('shared');
}

/**
 * Throws Docker's error if the host's mount cannot provide the requested propagation. The kernel would otherwise create
 * a private mount without reporting anything.
 *
 * @param source The bind mount's source, with symbolic links resolved.
 * @param mountInfo The contents of `/proc/self/mountinfo`.
 */
export function checkSourcePropagation(source: string, propagation: string, mountInfo: string): void {
  let parent = { path: '', tags: '' };
  for (const line of mountInfo.split('\n')) {
    const [, , , , escaped = '', , ...tags] = (line.split(' - ')[0] ?? '').split(' ');
    const path = escaped.replaceAll(/\\([0-7]{3})/g, (_, octal: string) =>
      String.fromCharCode(Number.parseInt(octal, 8)),
    );
    const contains = path === '/' || `${source}/`.startsWith(`${path}/`);
    // A later mount on the same path hides an earlier one.
    if (contains && path.length >= parent.path.length) parent = { path, tags: tags.join(' ') };
  }
  const needsShared = propagation.endsWith('shared');
  if (parent.tags.includes('shared:') || (!needsShared && parent.tags.includes('master:'))) return;
  throw embeddedError('container-mount-not-shared', {
    source,
    mountPoint: parent.path,
    required: needsShared ? 'shared' : 'shared or slave',
  });
}
