const paths = {
  good: 'm5 12.5 4.5 4.5L19 7.5',
  busy: 'M20 12a8 8 0 1 1-8-8',
  warn: 'M12 3 2 20h20zM12 10v4M12 17v.1',
  bad: 'M6 6l12 12M18 6 6 18',
  idle: 'M9 6v12M15 6v12',
  overview: 'M3 12h4l3-8 4 16 3-8h4',
  map: 'm12 2 9 5v10l-9 5-9-5V7zM12 8l3.5 2v4L12 16l-3.5-2v-4z',
  services: 'm12 3 9 5-9 5-9-5zM3 12l9 5 9-5M3 16l9 5 9-5',
  nodes: 'M3 4h18v6H3zM3 14h18v6H3zM7 7h.1M7 17h.1',
  leader: 'M5 19 3 7l5.5 4L12 5l3.5 6L21 7l-2 12z',
  power: 'M12 3v9M7 6a8 8 0 1 0 10 0',
  isolate: 'M9 7H7a5 5 0 0 0 0 10h1M16 7h1a5 5 0 0 1 0 10h-2M14 3l-4 18',
  theme: 'M20 14A8.5 8.5 0 1 1 10 4a7 7 0 0 0 10 10z',
  logout: 'M10 4H4v16h6M10 12h11M17 8l4 4-4 4',
  copy: 'M9 9h11v11H9zM5 15H4V4h11v1',
};
export type IconName = keyof typeof paths;

export function Icon({ name }: { name: IconName }) {
  return (
    <svg className={`icon icon-${name}`} viewBox="0 0 24 24" aria-hidden="true">
      <path d={paths[name]} />
    </svg>
  );
}
