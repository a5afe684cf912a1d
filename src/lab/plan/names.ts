import { LABS_DIRECTORY } from '../directory.ts';
import type { Host, Lab } from './lab.ts';

export type LabRef = Pick<Lab, 'number'>;

/** The name of the namespace with the lab's bridge, and of its link to the machine (at most 15 characters). */
export const labNamespace = ({ number }: LabRef): string => `ruche-lab${number}`;

/** The name of the lab's nftables tables. nft does not allow hyphens in names. */
export const labTable = ({ number }: LabRef): string => `ruche_lab${number}`;

export const hostNamespace = (lab: LabRef, { name }: Pick<Host, 'name'>): string => `${labNamespace(lab)}-${name}`;

/**
 * Returns whether a network namespace belongs to the lab or one of its hosts. Task namespaces do not match, because
 * they use their daemon's prefix.
 */
export const isLabNamespace = (lab: LabRef, name: string): boolean =>
  name === labNamespace(lab) || name.startsWith(`${labNamespace(lab)}-`);

/** This range is reserved for benchmarks (RFC 2544), so it does not collide with the machine's or swarm's networks. */
const subnetPrefix = ({ number }: LabRef): string => `198.18.${number}`;
export const labSubnet = (lab: LabRef): string => `${subnetPrefix(lab)}.0/24`;
export const labGateway = (lab: LabRef): string => `${subnetPrefix(lab)}.1`;

export function labHostAddress(lab: Pick<Lab, 'number' | 'hosts'>, { name }: Pick<Host, 'name'>): string {
  return `${subnetPrefix(lab)}.${hostNumber(lab, name) + 10}`;
}

/** The name of a host's port on the lab's bridge. */
export const bridgePort = (lab: Pick<Lab, 'hosts'>, { name }: Pick<Host, 'name'>): string =>
  `host${hostNumber(lab, name)}`;

/** Returns the host's 1-based position in the lab. */
const hostNumber = ({ hosts }: Pick<Lab, 'hosts'>, name: string): number =>
  hosts.findIndex((host) => host.name === name) + 1;

export const labDirectory = ({ number }: LabRef): string => `${LABS_DIRECTORY}/${number}`;
export const labRecordFile = (lab: LabRef): string => `${labDirectory(lab)}/lab.json`;

/** The image directory shared by all labs that retain their images. */
export const RETAINED_IMAGES_DIRECTORY = '/var/cache/ruche-lab';

/** The image directory shared by the lab's hosts. The underscore prevents a collision with a host's name. */
export const imagesDirectory = (lab: Pick<Lab, 'number' | 'keepsImages'>): string =>
  lab.keepsImages === true ? RETAINED_IMAGES_DIRECTORY : `${labDirectory(lab)}/_images`;

export interface HostPaths {
  readonly directory: string;
  readonly configuration: string;
  readonly socket: string;
  readonly state: string;
  readonly run: string;
  readonly log: string;
  /** The data, configuration and log of the host's Docker Engine, if it has one. */
  readonly docker: string;
  readonly dockerSocket: string;
  /** Contains a boot ID that changes each time the host is powered off. */
  readonly bootIdFile: string;
  /** The host's own `/srv`. */
  readonly srv: string;
  /** A marker file that exists from power-off until the host is started again. */
  readonly off: string;
}

export function hostPaths(lab: LabRef, { name }: Pick<Host, 'name'>): HostPaths {
  const directory = `${labDirectory(lab)}/${name}`;
  return {
    directory,
    configuration: `${directory}/ruche.json`,
    socket: `${directory}/ruche.sock`,
    state: `${directory}/state`,
    run: `${directory}/run`,
    log: `${directory}/daemon.log`,
    docker: `${directory}/docker`,
    dockerSocket: `${directory}/docker.sock`,
    bootIdFile: `${directory}/boot`,
    srv: `${directory}/srv`,
    off: `${directory}/off`,
  };
}
