/**
 * Plans `ruche volume import`. A volume record is the entry in the cluster's store that tracks which node has the current
 * data of a volume.
 */
import { COMMAND, type Node, nameOf, VOLUME_NAME, type VolumeRecord } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { jobWarnings } from '../../replicas/state/index.ts';
import { warning } from '../../runtime/write-context.ts';
import { findClaim, hasVolumeHost, replicasWithVolumes } from '../../volumes/records/index.ts';
import { impossible } from './errors.ts';
import { chooseRecord, planReplacement, type RestorePlan, requireOwner } from './restore-plan.ts';

export interface ImportTarget {
  readonly name: string;
  /** The node that receives the data. By default, it is the node that has the volume, or the cluster's only node. */
  readonly node: Node | undefined;
  /**
   * The stack that owns a new volume. It is never guessed from the volume's name, because a deployment ignores a volume
   * that belongs to another stack.
   */
  readonly stack: string | undefined;
}

/**
 * Plans an import, which is a restore from an uploaded archive. It does not authorize. It continues the record of the volume if there is
 * one, so that a later deployment never has to choose between the imported data and an older copy.
 *
 * @throws {RucheError} `volume-operation-impossible`
 */
export function planImport(view: View, target: ImportTarget): RestorePlan {
  const { name } = target;
  if (!VOLUME_NAME.test(name))
    throw impossible(
      'a volume name must match [a-zA-Z0-9][a-zA-Z0-9_.-]+; to fill a host path, copy the files to its node',
    );
  const record = chooseRecord(view, name, target.node);
  const stack = record === undefined ? target.stack : record.Stack;
  requireOwner(name, stack, target.stack);

  const node = chooseNode(view, target, record);
  const replicas = replicasWithVolumes(view);
  const origin = record && replicas.find(({ key, slot }) => slot !== undefined && findClaim(record, key));
  const volumes = [{ name, isOwned: stack !== undefined, ...(record && { RecordID: record.ID }) }];
  const origins = origin === undefined ? [] : [origin];
  const plan = planReplacement(view, replicas, { source: { Kind: 'upload' }, node, origins, stack, volumes });
  const warnings = [...plan.warnings, ...jobWarnings(view, plan.services, 'foreign')];
  if (record !== undefined || stack !== undefined) return { ...plan, warnings };
  const message = `${name} will belong to no stack, as an external volume does, so operators cannot see it and "${COMMAND.rollback} --data" leaves it out; to give it to a stack, add --stack`;
  return { ...plan, warnings: [...warnings, warning('volume', name, message)] };
}

function chooseNode(view: View, { name, node }: ImportTarget, record: VolumeRecord | undefined): Node {
  const home = record && view.get('node', record.NodeID);
  const isInUse = home?.Status.State === 'ready' && record !== undefined && record.Claims.length > 0;
  if (isInUse && node !== undefined && node.ID !== home.ID)
    throw impossible(`${name} is in use on ${nameOf('node', home)}; omit --node, or first run: ${COMMAND.volumeMove}`);
  const nodes = [...view.list('node')].filter(hasVolumeHost);
  const chosen = node ?? home ?? (nodes.length === 1 ? nodes[0] : undefined);
  if (chosen === undefined)
    throw impossible(`choose the node for ${name} with --node; the services that mount it will run there`);
  return chosen;
}
