/** The spec of a new cluster that sends plain traffic, as Swarm does by default. Swarm ignores the label. */
export const UNENCRYPTED = { Labels: { 'ruche.network.encryption': 'false' } };
