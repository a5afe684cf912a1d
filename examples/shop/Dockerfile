FROM node:24-slim
WORKDIR /app
COPY package.json package-lock.json ./
RUN npm ci --omit=dev
COPY migrations migrations
COPY VERSION *.js ./
USER nobody
CMD ["node", "server.js"]
