# A cluster of three machines as containers on one host. See docs/operate/machines.md.
name: aurora-mysql

x-machine: &machine
  build:
    context: ../..
    dockerfile: conf/docker/Dockerfile
  environment: [AURORA_MYSQL_ADMIN_PASSWORD]
  restart: unless-stopped
  # Open transactions get drain_timeout_s to finish, then the instances flush their state to disk.
  stop_grace_period: 2m
  healthcheck:
    test: [CMD, curl, -fsS, --noproxy, "*", "http://127.0.0.1:3314/health"]
    interval: 5s
    start_period: 2m

# No service depends on another, because after a restart each machine needs a second one for a quorum.
services:
  machine-1:
    <<: *machine
    command: start-machine create --name machine-1 --zone az-a --address 172.28.33.11 --engine-version 8.4
    networks: {cluster: {ipv4_address: 172.28.33.11}}
    ports: ["127.0.0.1:3306-3308:3306-3308"]
    volumes: ["machine-1:/var/lib/aurora-mysql/data", "join:/var/lib/aurora-mysql/join"]
  machine-2:
    <<: *machine
    command: start-machine join --name machine-2 --zone az-b --address 172.28.33.12
    networks: {cluster: {ipv4_address: 172.28.33.12}}
    ports: ["127.0.0.1:3316-3318:3306-3308"]
    volumes: ["machine-2:/var/lib/aurora-mysql/data", "join:/var/lib/aurora-mysql/join"]
  machine-3:
    <<: *machine
    command: start-machine join --name machine-3 --zone az-c --address 172.28.33.13
    networks: {cluster: {ipv4_address: 172.28.33.13}}
    ports: ["127.0.0.1:3326-3328:3306-3308"]
    volumes: ["machine-3:/var/lib/aurora-mysql/data", "join:/var/lib/aurora-mysql/join"]

networks:
  cluster:
    ipam:
      config: [{subnet: 172.28.33.0/24}]

volumes:
  machine-1:
  machine-2:
  machine-3:
  join:
