import { COMMAND } from '../../commands/index.ts';
import type { LabelRule } from './rule.ts';
import { booleanType, type LabelType } from './value-types.ts';

export const ENCRYPTION_LABEL = 'ruche.network.encryption';
export const ENCRYPTION_UNAVAILABLE_LABEL = 'ruche.network.encryption-unavailable';
export const PATH_MTU_LABEL = 'ruche.network.path-mtu';

const mtuType: LabelType<number> = {
  name: 'number',
  expected: 'a number of bytes from 576 to 65000',
  parse: (text) => (/^\d+$/.test(text) && Number(text) >= 576 && Number(text) <= 65_000 ? Number(text) : undefined),
};

const setting = { scope: 'cluster', privilege: 'none' } as const;

export const encryptionLabels = {
  [ENCRYPTION_LABEL]: {
    ...setting,
    type: booleanType,
    default: 'false',
    description: `Encrypts all overlay networks, the routing mesh and the connections of the proxies. A new cluster gets it by default, and ${COMMAND.clusterUpdate} --encryption sets it later.`,
  },
  [ENCRYPTION_UNAVAILABLE_LABEL]: {
    ...setting,
    isInternal: true,
    type: booleanType,
    default: 'false',
    description:
      'Records that WireGuard did not work when the cluster was created. The status reports the plain traffic until ruche.network.encryption is set.',
  },
  [PATH_MTU_LABEL]: {
    ...setting,
    type: mtuType,
    description:
      'Limits the size of the packets between nodes, in bytes. An encrypted cluster assumes 1500, and sets this label if it measures less.',
  },
} as const satisfies Readonly<Record<string, LabelRule>>;
