import { formatList } from '../../../../../base/index.ts';
import { type Finding, finding } from '../../../../runtime/write-context.ts';

/** An absolute path that the client has turned into a new volume, although nodes have files there. */
export interface IgnoredHostPath {
  readonly path: string;
  readonly hostnames: readonly string[];
  /** Whether the client has files of its own at that path. */
  readonly hasFiles: boolean;
}

/** The user may have put the data on those nodes, and the service would start without it. */
export function ignoredHostFindings(stack: string, paths: readonly IgnoredHostPath[] = []): Finding[] {
  return paths.map(({ path, hostnames, hasFiles }) => {
    const message = `${path} is inside the project, so it becomes a new volume that does not use the files at that path on ${formatList(hostnames)}; to use them, add the mount option "rprivate", and otherwise write a relative path`;
    return finding(hasFiles ? 'question' : 'refusal', 'data-at-risk', stack, message);
  });
}
