import { type PublishedPortFact, parsePrefix, type ServiceId } from '../../model/index.ts';
import { NAME_SERVER } from '../plan/uplink.ts';
import { type Answer, codes, labelsOf, nameData, type Query, types, wireName } from './message.ts';
import type { Names } from './records.ts';
import { type NamedTask, type NetworkNames, nameOfTask } from './zone.ts';

export const noSuchName: Answer = { code: codes.noSuchName, records: [] };
/** Nobody could say. */
export const failed: Answer = { code: codes.failed, records: [] };

const REVERSE = wireName('arpa');
const UNDERSCORE = '_'.charCodeAt(0);
/** Of a task's id, which ends its name. */
const ID_LENGTH = 25;

/**
 * The answer to a question of a task that is in these networks; `undefined` where others have to be asked. They are not asked for what can only be
 * a name of ours, whether it is there or not. Hot path: bench `dns`.
 */
export function answerOf(names: Names, networks: readonly NetworkNames[], query: Query): Answer | undefined {
  const { name, type } = query;
  if (!query.isInternet) return undefined;
  for (const network of networks) {
    const found = network.hasNames ? network.addresses(name) : undefined;
    if (found !== undefined) return { code: codes.fine, records: found.filter((record) => record.type === type) };
  }
  if (name.charCodeAt(1) === UNDERSCORE) return portOf(names, networks, query);
  if (name.endsWith(REVERSE)) return ownerOf(networks, query);
  // The name of a task that is gone: no domain of the world has an end of that length.
  return name.charCodeAt(name.length - ID_LENGTH - 1) === ID_LENGTH ? noSuchName : undefined;
}

/** `_http._tcp.web`: where in the network a published port leads, by its name or by its number outside. */
function portOf(names: Names, networks: readonly NetworkNames[], { name, type }: Query): Answer | undefined {
  const [port = '', protocol = '', ...host] = labelsOf(name);
  const isAsked = ({ Name, Protocol, PublishedPort }: PublishedPortFact) =>
    protocol === `_${Protocol}` && (port === `_${PublishedPort}` || port === `_${Name?.toLowerCase()}`);
  for (const network of networks) {
    const targets = network.hasNames ? targetsOf(network, host.join('.')) : undefined;
    if (targets === undefined) continue;
    const records = targets.flatMap(({ service, target }) =>
      names
        .portsOf(service)
        .filter(isAsked)
        .map(({ TargetPort }) => ({ type: types.SRV, data: portData(TargetPort, target) })),
    );
    return records.length === 0 ? noSuchName : { code: codes.fine, records: type === types.SRV ? records : [] };
  }
  return undefined;
}

interface Target {
  readonly service: ServiceId;
  readonly target: string;
}

/** A service at its address, or each of the tasks that the name stands for; `undefined` where the network does not know it. */
function targetsOf(network: NetworkNames, host: string): readonly Target[] | undefined {
  const name = wireName(host);
  const ofTasks = (tasks: Iterable<NamedTask>): readonly Target[] =>
    [...tasks].map((task) => ({ service: task.fact.ServiceID, target: nameOfTask(task) ?? '' }));
  const services = [...network.services(name)];
  if (services.length === 0) {
    const tasks = network.tasks(name);
    return tasks && ofTasks(tasks);
  }
  return services.flatMap(({ fact, own, tasks }) =>
    fact !== undefined && own.length > 0 ? [{ service: fact.ID, target: host }] : ofTasks(tasks.values()),
  );
}

// port   | u16 priority | u16 weight | u16 port | name |
function portData(port: number, target: string): Buffer {
  const head = Buffer.alloc(6);
  head.writeUInt16BE(port, 4);
  return Buffer.concat([head, nameData(target)]);
}

/** `4.3.2.1.in-addr.arpa`: who has 1.2.3.4. The addresses of our networks are nobody else's. */
function ownerOf(networks: readonly NetworkNames[], { name, type }: Query): Answer | undefined {
  const text = reversed(labelsOf(name));
  const address = parsePrefix(`${text}/${text.includes(':') ? 128 : 32}`);
  if (address === undefined) return undefined;
  for (const network of networks) {
    const owner = network.hasNames ? network.nameOf(text) : undefined;
    if (owner !== undefined)
      return { code: codes.fine, records: type === types.PTR ? [{ type, data: nameData(owner) }] : [] };
  }
  return text === NAME_SERVER || networks.some((network) => network.owns(address)) ? noSuchName : undefined;
}

/** The address of which this is the name; empty when it is no whole one. */
function reversed(labels: readonly string[]): string {
  const [, zone, ...digits] = labels.toReversed();
  if (zone === 'in-addr' && digits.length === 4) return digits.join('.');
  if (zone === 'ip6' && digits.length === 32) return digits.join('').match(/.{4}/g)?.join(':') ?? '';
  return '';
}
