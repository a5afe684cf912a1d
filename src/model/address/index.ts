export * from './address.ts';
export * from './free-subnet.ts';
export * from './host-name.ts';
export * from './mac.ts';
export * from './unicast.ts';
