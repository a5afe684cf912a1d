import { formatList } from '../../base/index.ts';
import type { DaemonAddress } from '../../client/index.ts';
import { commandOf, modelError, type Node, nameOf } from '../../model/index.ts';
import { listNodes } from '../../provision/index.ts';
import { readInventory } from '../shared/inventory.ts';
import { printNote } from '../shared/output.ts';

/** Warns about what a node can still do after its demotion or removal, if it is or was a manager. Call it before the change. */
export async function warnAboutFormerManager(daemon: DaemonAddress, node: Node): Promise<void> {
  // A manager that learns of its demotion deletes its copy of the cluster state.
  const keepsKey = node.Status.State !== 'ready';
  const isAffected = node.Spec.Role === 'manager' || (keepsKey && (await wasManager(daemon, node)));
  if (!isAffected) return;
  const name = nameOf('node', node);
  if (keepsKey)
    printNote(
      `Warning: the disk of ${name} may still have the CA key and all secrets. If someone else can get that disk, change the secrets and run: ${commandOf({ Kind: 'rotate-ca' })}`,
    );
  const absent = (await listNodes(daemon)).filter(({ ID, Status }) => ID !== node.ID && Status.State !== 'ready');
  if (absent.length === 0) return;
  const names = formatList(absent.map((other) => nameOf('node', other)));
  printNote(
    `Warning: these nodes are down, and still take ${name} for a manager: ${names}. It could take control of them, so keep it off or erase it until they are ready again.`,
  );
}

/** Refuses, before the demotion, what the managers would refuse at the end of a removal that is not forced. */
export async function requireInformedWorkers(daemon: DaemonAddress, node: Node): Promise<void> {
  // A node that is not down is made to leave, which deletes its keys.
  if (node.Status.State !== 'down' || node.Spec.Role !== 'manager') return;
  const absent = (await listNodes(daemon)).filter(
    ({ Spec, Status }) => Spec.Role === 'worker' && Status.State !== 'ready',
  );
  if (absent.length === 0) return;
  const workers = formatList(absent.map((worker) => nameOf('node', worker)).sort());
  throw modelError('node-may-control-workers', { node: nameOf('node', node), workers });
}

async function wasManager(daemon: DaemonAddress, { ID }: Node): Promise<boolean> {
  const summary = (await readInventory(daemon, ['node'])).objects.get(ID);
  return summary?.Kind === 'node' && summary.WasManager === true;
}
