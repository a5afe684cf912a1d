/** The hostnames under which replicas have written to a volume. See docs/design/volumes.md. */

import { COMMAND } from '../../commands/index.ts';

/** The hostname of one replica. It stays with the data after the replica's service is gone. */
export interface ReplicaHostname {
  /** The name of the service without its stack, and the slot if it has one, such as `queue.1`. */
  readonly Replica: string;
  readonly Hostname: string;
  /** The replica's image without its tag or digest, by which a renamed service is recognized. */
  readonly Repository: string;
}

/** A generated hostname has the form of a short container ID, which is what a container gets under Compose. */
export const GENERATED_HOSTNAME_LENGTH = 12;

/** Limits the size of a volume record, and of the tags of its backups. */
export const MAX_REPLICA_HOSTNAMES = 32;

export function isGeneratedHostname(text: string): boolean {
  return text.length === GENERATED_HOSTNAME_LENGTH && /^[0-9a-f]+$/.test(text);
}

/** Returns the entries as one line of text. The same entries always give the same text. */
export function formatReplicaHostnames(entries: readonly ReplicaHostname[]): string {
  return entries
    .map(({ Replica, Hostname, Repository }) => `${Replica} ${Hostname} ${Repository}`)
    .sort()
    .join(';');
}

/** Reads the result of `formatReplicaHostnames` from an untrusted source, and skips any invalid entry. */
export function parseReplicaHostnames(text: string): ReplicaHostname[] {
  return text.split(';', MAX_REPLICA_HOSTNAMES).flatMap((entry) => {
    const [Replica = '', Hostname = '', Repository = ''] = entry.split(' ');
    const isValid = /^[\w.-]{1,128}$/.test(Replica) && isGeneratedHostname(Hostname) && Repository.length <= 512;
    return isValid ? { Replica, Hostname, Repository } : [];
  });
}

/** Data from elsewhere does not say under which hostname it was written. */
export const COMPOSE_HOSTNAME_ADVICE = `If a server files this data under its hostname, as RabbitMQ does, set the service's "hostname" to that of the old container: ${COMMAND.dockerInspect} -f '{{.Config.Hostname}}' CONTAINER`;
