import type { Permissions } from '../../../model/index.ts';
import { assessDataProtection, type ProtectionSource } from '../../../status/index.ts';
import { json } from '../../http/response.ts';
import { consistentView, requireManager } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import { readStandbys } from '../../volumes-port.ts';
import type { Handlers } from '../handlers.ts';

export function protectionHandlers(ports: ApiPorts) {
  return {
    'GET /data-protection': async ({ signal, identity }) => {
      await consistentView(ports.swarm, signal);
      return json(assessDataProtection(await readProtection(ports, identity?.permissions)));
    },
  } satisfies Handlers;
}

/** Asks the standbys, which takes at most a second, and returns their responses with this manager's state. */
export async function readProtection(ports: ApiPorts, permissions: Permissions | undefined): Promise<ProtectionSource> {
  const responses = await readStandbys(ports);
  const manager = requireManager(ports.swarm);
  return { view: manager.view(), now: manager.storeNow(), responses, permissions };
}
