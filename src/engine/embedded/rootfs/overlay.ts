import type { JailMount } from '../../../os/index.ts';

/** Returns the mount of a stopped container's root file system. The jail's command must start in the container's bundle. */
export function rootMount(layerCount: number, target: string): JailMount {
  const layers = Array.from({ length: layerCount }, (_, index) => `l/${index}`).join(':');
  return { kind: 'overlay', options: `lowerdir=${layers},upperdir=upper,workdir=work`, target };
}
