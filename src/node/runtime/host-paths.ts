import { isWithinPath } from '../../model/index.ts';

const SRV = '/srv';

/** Returns where this node has the source of a bind mount. Each host of a lab has its own `/srv`. */
export function locateHostPath({ srvDirectory }: { readonly srvDirectory: string }, path: string): string {
  return srvDirectory !== '' && isWithinPath(path, SRV) ? srvDirectory + path.slice(SRV.length) : path;
}
