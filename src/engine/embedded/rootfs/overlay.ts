import type { JailMount } from '../../../os/index.ts';

/** The links to the image's layers in a container's bundle. */
export const lowerDirectories = (layerCount: number) =>
  Array.from({ length: layerCount }, (_, index) => `l/${index}`).join(':');

/** Returns the mount of a stopped container's root file system. The jail's command must start in the container's bundle. */
export function rootMount(layerCount: number, target: string): JailMount {
  return { kind: 'overlay', options: `lowerdir=${lowerDirectories(layerCount)},upperdir=upper,workdir=work`, target };
}

/** Returns a read-only mount of a container's image. The jail's command must start in `directory`, which has the layers in `l`. */
export function imageMount(directory: string, layerCount: number, target: string): JailMount {
  // Without a writable layer, overlayfs needs at least two layers.
  if (layerCount === 1) return { kind: 'bind', source: `${directory}/l/0`, target, readOnly: true };
  return { kind: 'overlay', options: `lowerdir=${lowerDirectories(layerCount)}`, target };
}
