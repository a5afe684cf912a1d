import type { Finding } from './finding.ts';

/** Whether containers outlive a restart of their engine, by what `docker info` says; nothing where nobody answered. */
export function engineRestart(info: { readonly LiveRestoreEnabled?: boolean } | undefined): Finding {
  const name = 'engine restart';
  if (info === undefined) return { name, state: 'note', detail: 'not looked at: the daemon does not answer' };
  if (info.LiveRestoreEnabled === true)
    return { name, state: 'ok', detail: 'containers and their connections outlive it' };
  return {
    name,
    state: 'note',
    detail: 'ends all containers of this node: its tasks fail then, and start again',
    mend: 'set "live-restore": true in /etc/docker/daemon.json, then systemctl reload docker',
  };
}
