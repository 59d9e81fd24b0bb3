/* Preloaded into the processes of a machine whose clock may jump: the time of day is ahead by the seconds that the file
   JUMPING_CLOCK has. Namespaces share the kernel's clock, and libfaketime breaks Python's sleep. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <semaphore.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

static int (*real)(clockid_t, struct timespec *);
static const volatile int64_t *ahead_s;

/* A fork of a preloaded process gets the variable only after this library has been loaded. */
static void map_clock(void) {
    const char *path = getenv("JUMPING_CLOCK");
    if (!path) return;
    int file = open(path, O_RDONLY);
    void *mapped = mmap(NULL, sizeof *ahead_s, PROT_READ, MAP_SHARED, file, 0);
    if (mapped == MAP_FAILED) abort();
    close(file);
    ahead_s = mapped;
}

int clock_gettime(clockid_t clock, struct timespec *now) {
    if (!real) real = dlsym(RTLD_NEXT, "clock_gettime");
    if (!ahead_s) map_clock();
    int failed = real(clock, now);
    if (!failed && ahead_s && clock == CLOCK_REALTIME) now->tv_sec += *ahead_s;
    return failed;
}

/* A Python that was built without sem_clockwait gives the kernel its deadlines as times of day. */
int sem_timedwait(sem_t *semaphore, const struct timespec *deadline) {
    static int (*real_wait)(sem_t *, const struct timespec *);
    if (!real_wait) real_wait = dlsym(RTLD_NEXT, "sem_timedwait");
    struct timespec real_deadline = *deadline;
    if (ahead_s) real_deadline.tv_sec -= *ahead_s;
    return real_wait(semaphore, &real_deadline);
}
