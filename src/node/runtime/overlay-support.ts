import { findOnPath, TOOL_ENVIRONMENT } from '../../os/index.ts';

/** Returns a user-facing reason why kernel networking is unavailable, if it is. `path` is searched for its tools. */
export function overlayUnsupportedReason(
  user = process.getuid?.(),
  path: string = TOOL_ENVIRONMENT.PATH,
): string | undefined {
  if (user !== 0) return 'the daemon is not running as root';
  return findOnPath('nft', path) === undefined ? 'nft is not installed' : undefined;
}
