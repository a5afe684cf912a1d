import type { Host, Lab } from './lab.ts';

/** Holds a directory for each lab, by its number, with all that the lab keeps on the disk. */
export const LABS_DIRECTORY = '/var/lib/ruche-lab';

export type Numbered = Pick<Lab, 'number'>;

/** Of the network namespace in which the hosts' links meet, and of the lab's link to the machine (15 characters at most). */
export const keyOf = ({ number }: Numbered): string => `ruche-lab${number}`;

/** nft takes no hyphen in a name. */
export const tableOf = ({ number }: Numbered): string => `ruche_lab${number}`;

/** Of a host's network namespace. */
export const namespaceOf = (lab: Numbered, { name }: Pick<Host, 'name'>): string => `${keyOf(lab)}-${name}`;

/** Whether a network namespace is the lab's; those of the tasks bear the names of their daemons. */
export const isNamespaceOf = (lab: Numbered, name: string): boolean =>
  name === keyOf(lab) || name.startsWith(`${keyOf(lab)}-`);

/** Reserved for tests of networks (RFC 2544): neither the machine's networks nor the swarm's are there. */
const subnetOf = ({ number }: Numbered): string => `198.18.${number}`;
export const rangeOf = (lab: Numbered): string => `${subnetOf(lab)}.0/24`;
export const gatewayOf = (lab: Numbered): string => `${subnetOf(lab)}.1`;

export function addressOf(lab: Pick<Lab, 'number' | 'hosts'>, { name }: Pick<Host, 'name'>): string {
  return `${subnetOf(lab)}.${placeOf(lab, name) + 10}`;
}

/** Of a host's link, within the namespace where they meet. */
export const portOf = (lab: Pick<Lab, 'hosts'>, { name }: Pick<Host, 'name'>): string => `host${placeOf(lab, name)}`;

/** From 1 on. */
const placeOf = ({ hosts }: Pick<Lab, 'hosts'>, name: string): number =>
  hosts.findIndex((host) => host.name === name) + 1;

export const directoryOf = ({ number }: Numbered): string => `${LABS_DIRECTORY}/${number}`;
export const fileOf = (lab: Numbered): string => `${directoryOf(lab)}/lab.json`;

/** Of all labs that keep theirs. */
export const KEPT_IMAGES = '/var/cache/ruche-lab';

/** Shared by all hosts; none can be called so. */
export const imagesOf = (lab: Pick<Lab, 'number' | 'keepsImages'>): string =>
  lab.keepsImages === true ? KEPT_IMAGES : `${directoryOf(lab)}/_images`;

/** Where a host keeps what it has. */
export interface HostPaths {
  readonly directory: string;
  readonly configuration: string;
  readonly socket: string;
  readonly state: string;
  readonly run: string;
  readonly log: string;
  /** New with each cut of its power. */
  readonly bootIdFile: string;
  /** There from then on until it has started again. */
  readonly off: string;
}

export function pathsOf(lab: Numbered, { name }: Pick<Host, 'name'>): HostPaths {
  const directory = `${directoryOf(lab)}/${name}`;
  return {
    directory,
    configuration: `${directory}/ruche.json`,
    socket: `${directory}/ruche.sock`,
    state: `${directory}/state`,
    run: `${directory}/run`,
    log: `${directory}/daemon.log`,
    bootIdFile: `${directory}/boot`,
    off: `${directory}/off`,
  };
}
