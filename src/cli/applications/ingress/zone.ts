// The DNS zone in `ruche ingress enable` and `ruche ingress status`.
import { setTimeout as delay } from 'node:timers/promises';
import { type DaemonAddress, fetchApi } from '../../../client/index.ts';
import { type DnsZoneStatus, v1 } from '../../../contract/index.ts';
import { getNode } from '../../../provision/index.ts';
import { alignColumns, printable, printPlain, writeError } from '../../shared/output.ts';
import { applicationCliError } from '../errors.ts';

const START_TIMEOUT_MS = 30_000;
const POLL_MS = 500;

/** For the commands that stop the name servers, after which the status no longer checks the delegation. */
export const STALE_DELEGATION_ADVICE =
  "If you have delegated a zone, remove its records at your DNS provider, so that no later owner of the nodes' addresses can answer for it.\n";

/** Returns the value of the label `ruche.ingress.dns-servers` for a comma-separated list of nodes. */
export async function nameServerIds(daemon: DaemonAddress, references: string): Promise<string> {
  const nodes = await Promise.all(references.split(',').map((reference) => getNode(daemon, reference.trim())));
  return nodes.map(({ ID }) => ID).join(',');
}

/**
 * Waits until the name servers run on all nodes that are up, and prints what the user must do next.
 *
 * @throws {RucheError} `dns-zone-failing` if they do not. The zone stays enabled, and the nodes keep trying.
 */
export async function waitForNameServers(daemon: DaemonAddress): Promise<void> {
  const deadline = performance.now() + START_TIMEOUT_MS;
  for (;;) {
    const { DNSZone: zone } = await fetchApi(daemon, v1('GET /ingress'));
    if (zone === undefined) return;
    const states = zone.Nodes.flatMap(({ NameServer }) => NameServer ?? []);
    if (states.includes('running') && states.every((state) => state === 'running' || state === 'down'))
      return printNextSteps(zone);
    if (performance.now() > deadline) {
      const reasons = zone.Problems.length > 0 ? zone.Problems : ['they have not started yet'];
      throw applicationCliError('dns-zone-failing', { reasons: reasons.map(printable) });
    }
    await delay(POLL_MS);
  }
}

function printNextSteps(zone: DnsZoneStatus): void {
  if (zone.Delegation === 'correct') printPlain(`${zone.Name} is delegated to its name servers.`);
  else printPlain('', ...describeRecords(zone), '');
  printPlain(`All names in ${zone.Name} lead to the healthy proxies. Point other names to it with CNAME records.`);
  for (const problem of zone.Problems) writeError(`Warning: ${printable(problem)}\n`);
}

function describeRecords({ Name, Records }: DnsZoneStatus): readonly string[] {
  const rows = alignColumns(Records.map((record) => [`${record.Name}.`, record.Type, recordValue(record)]));
  return [
    `Set these records at your DNS provider, and remove all others in ${Name}:`,
    ...rows.map((row) => `  ${row}`),
  ];
}

function recordValue({ Type, Value }: DnsZoneStatus['Records'][number]): string {
  return Type === 'NS' ? `${Value}.` : Value;
}

/** Returns the summary and the lines of the zone's section in the status. */
export function describeZone(zone: DnsZoneStatus): { readonly summary: string; readonly lines: readonly string[] } {
  const nodeRows = zone.Nodes.map(({ Name, Addresses, State, NameServer }) => [
    Name,
    Addresses.join(', '),
    State,
    NameServer === undefined ? '' : `name server ${NameServer}`,
  ]);
  const reason = zone.Delegation === 'unknown' ? ', because no name server gets a response about the parent zone' : '';
  return {
    summary: `${zone.Name}, whose delegation is ${zone.Delegation}${reason}`,
    lines: [
      ...alignColumns(nodeRows),
      ...zone.Problems.map((problem) => `Warning: ${problem}`),
      ...(zone.Delegation === 'correct' || zone.Records.length === 0 ? [] : describeRecords(zone)),
    ],
  };
}
