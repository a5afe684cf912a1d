/** Extracts runc's error message from its log-formatted stderr. */
export function runcMessage(stderr: string): string {
  const messages = [...stderr.matchAll(/level=error msg="((?:[^"\\]|\\.)*)"/g)].map((match) => match[1] ?? '');
  const last = messages.at(-1) ?? stderr.trim().split('\n').at(-1) ?? '';
  // Newer versions add this phrase when the command is missing. Without it, all nodes report that common error alike.
  return last.replace('error during container init: exec: ', 'exec: ').replace(/\\(["\\])/g, '$1');
}
