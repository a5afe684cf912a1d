import type { Node } from '../node/node.ts';

/** A node reports one file for each of at most this many services. */
export const MAX_CHANGED_FILES = 256;
/** The maximum length of a reported path, in characters. */
export const MAX_CHANGED_PATH = 256;

/** Returns the path of a changed file for each service that has one on a ready node, by the ID of the service. */
export function changedFilesByService(nodes: Iterable<Node>): Map<string, string> {
  const ready = [...nodes].filter(({ Status }) => Status.State === 'ready');
  const files = ready.flatMap(({ Description }) => Description?.Internal?.ChangedFiles ?? []);
  return new Map(files.map(({ ServiceID, Path }) => [ServiceID, Path]));
}

/** Tells the user that a change is about to be lost, and how to keep it. */
export function describeChangedFile(service: string, path: string): string {
  return `${service} has written to the mounted file ${path}, and that change is lost when its task is replaced: to keep it, copy the file into your project and mount its directory instead`;
}
