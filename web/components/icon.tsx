const paths = {
  good: 'm5 12.5 4.5 4.5L19 7.5',
  busy: 'M20 12a8 8 0 1 1-8-8',
  warn: 'M12 3 2 20h20zM12 10v4M12 17v.1',
  bad: 'M6 6l12 12M18 6 6 18',
  idle: 'M9 6v12M15 6v12',
  info: 'M3 12a9 9 0 1 0 18 0 9 9 0 1 0-18 0M12 11v5M12 8v.1',
  overview: 'M3 12h4l3-8 4 16 3-8h4',
  map: 'm12 2 9 5v10l-9 5-9-5V7zM12 8l3.5 2v4L12 16l-3.5-2v-4z',
  services: 'm12 3 9 5-9 5-9-5zM3 12l9 5 9-5M3 16l9 5 9-5',
  stack: 'M4 14h7v7H4zM13 14h7v7h-7zM8.5 4h7v7h-7z',
  nodes: 'M3 4h18v6H3zM3 14h18v6H3zM7 7h.1M7 17h.1',
  leader: 'M5 19 3 7l5.5 4L12 5l3.5 6L21 7l-2 12z',
  primary: 'm12 3 2.7 6 6.3.7-4.7 4.3 1.3 6.5L12 17.2l-5.6 3.3L7.7 14 3 9.7 9.3 9z',
  power: 'M12 3v9M7 6a8 8 0 1 0 10 0',
  isolate: 'M9 7H7a5 5 0 0 0 0 10h1M16 7h1a5 5 0 0 1 0 10h-2M14 3l-4 18',
  theme: 'M20 14A8.5 8.5 0 1 1 10 4a7 7 0 0 0 10 10z',
  logout: 'M10 4H4v16h6M10 12h11M17 8l4 4-4 4',
  network: 'M9 3h6v5H9zM3 16h6v5H3zM15 16h6v5h-6zM12 8v4M6 16v-4h12v4',
  ingress: 'M3 12a9 9 0 1 0 18 0 9 9 0 1 0-18 0M3 12h18M12 3c-5 5-5 13 0 18 5-5 5-13 0-18',
  image: 'm12 2 9 5v10l-9 5-9-5V7zM3 7l9 5 9-5M12 12v10',
  secret: 'M5 11h14v10H5zM8 11V7a4 4 0 0 1 8 0v4',
  config: 'M5 3h9l5 5v13H5zM9 12h6M9 16h6',
  volume: 'M4 6c0-4 16-4 16 0S4 10 4 6v12c0 4 16 4 16 0V6M4 12c0 4 16 4 16 0',
  user: 'M8 7a4 4 0 1 0 8 0 4 4 0 1 0-8 0M4 21c0-8 16-8 16 0',
  token: 'M3 16a5 5 0 1 0 10 0 5 5 0 1 0-10 0M12 12l9-9M17 7l3 3',
  audit: 'M4 6h.1M4 12h.1M4 18h.1M9 6h11M9 12h11M9 18h7',
  bell: 'M4 18h16l-2-3v-5a6 6 0 0 0-12 0v5zM10 21h4',
  history: 'M3 12a9 9 0 1 0 18 0 9 9 0 1 0-18 0M12 7v5l3.5 2',
  search: 'M4 11a7 7 0 1 0 14 0 7 7 0 1 0-14 0M16 16l5 5',
  menu: 'M4 6h16M4 12h16M4 18h16',
  action: 'M13 2 4 14h7l-1 8 10-12h-7z',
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
