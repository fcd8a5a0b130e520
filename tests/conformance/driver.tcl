# Runs one of SQLite's TCL test files: testfixture driver.tcl FILE RESULTS [FIRST-LAST]...
#
# The same driver runs on the cluster and in the control run. It writes one line
# for each test to RESULTS: "failed NAME", "passed NAME", or "elsewhere NAME" if
# the test passed while the connection "db" had no replicated database with
# content. The last line is "finished". Top-level commands that begin in one of
# the line ranges FIRST-LAST are skipped.

namespace eval driver {
    variable skipped [lrange $::argv 2 end]
    variable results [open [lindex $::argv 1] w]
    variable requests [open /dev/fd/$::env(REQUEST_FD) w]
    variable failures 0
    fconfigure $results -buffering line
    fconfigure $requests -buffering line
}

proc driver::record {verdict name} {
    variable results
    puts $results "$verdict [regsub -all {\s} $name _]"
}

# ---- Direct access to database files ----

rename file driver::real_file
rename glob driver::real_glob
rename hexio_write driver::real_hexio_write

# A database that a test has just copied has no socket yet.
proc driver::is_replicated {path} {
    if {[real_file exists $path-marmot]} {return 1}
    if {![real_file exists [real_file dirname $path]/.marmot-claim] ||
        ![real_file isfile $path] || [real_file type $path] eq "link" ||
        [regexp -- {-(wal|shm|journal)$} $path] || [catch {open $path rb} channel]} {
        return 0
    }
    set header [read $channel 15]
    close $channel
    string equal $header "SQLite format 3"
}

proc driver::is_replicated_sidecar {path} {
    expr {[regexp {^(.*)-(wal|shm)$} $path -> database] && [is_replicated $database]}
}

# The runner compares the replicas and then drops the database, so every database
# is compared, not only the last one of a test file. The -wal and -shm files of a
# replicated database belong to the node.
proc driver::delete {path options} {
    variable requests
    if {[is_replicated $path]} {
        puts $requests [real_file normalize $path]
        gets stdin
    } elseif {![is_replicated_sidecar $path]} {
        real_file delete {*}$options $path
    }
}

# Tests expect their commits in the database file when they measure, read or copy
# it. Another process checkpoints, to leave this SQLite's state alone. The
# checkpoint is busy while the node runs its own.
proc driver::checkpoint {path} {
    if {![real_file isfile $path] || ![real_file isfile $path-wal]} return
    for {set attempt 0} {$attempt < 100} {incr attempt} {
        catch {
            exec sqlite3 -init /dev/null $path {.dbconfig no_ckpt_on_close on} \
                {PRAGMA writable_schema=ON} {PRAGMA wal_checkpoint}
        } output
        if {![string match {*1|-1|-1*} $output]} return
        after 20
    }
}

proc file {command args} {
    set options [lsearch -all -inline $args -*]
    set paths [lsearch -all -inline -not $args -*]
    switch -- $command {
        delete {
            foreach path $paths {driver::delete $path $options}
            return
        }
        size {
            # The WAL tests use the size to observe their own checkpoints.
            if {![string match *wal* [driver::real_file tail $::argv0]]} {
                driver::checkpoint [lindex $paths 0]
            }
        }
        copy {
            lassign $paths from to
            if {[driver::is_replicated_sidecar $from]} return
            driver::checkpoint $from
            if {[driver::is_replicated $to]} {driver::delete $to {}}
        }
    }
    tailcall driver::real_file $command {*}$args
}

proc glob {args} {
    lsearch -all -inline -not [driver::real_glob {*}$args] *-marmot*
}

# A direct write to a replicated file is ignored, because the node would undo it
# at an unpredictable point of a later test.
proc hexio_write {path offset hex} {
    if {[driver::is_replicated $path] || [driver::is_replicated_sidecar $path]} {
        puts "\ndriver: ignored a direct write to $path"
        return [expr {[string length $hex] / 2}]
    }
    driver::checkpoint $path
    driver::real_hexio_write $path $offset $hex
}

trace add execution hexio_read enter {apply {{call _} {
    driver::checkpoint [lindex $call 1]
}}}

# Moving the lock page makes a file incompatible with every other SQLite,
# including the node's.
proc sqlite3_test_control_pending_byte {offset} {
    return $::sqlite_pending_byte
}

# ---- Results ----

proc driver::uses_replicated {} {
    expr {[info commands ::db] ne "" && ![catch {sqlite3_db_filename db main} path] &&
          [real_file exists $path-marmot] &&
          [real_file isfile $path] && [real_file size $path] > 0}
}

set argv0 [lindex $argv 0]
set argv {--testdir= --maxerror=1000000}
set testdir [file dirname $argv0]
set G(isquick) 1
expr {srand(1)}
source $testdir/tester.tcl

rename do_test driver_real_do_test
proc do_test {name script expected} {
    set before $driver::failures
    uplevel 1 [list driver_real_do_test $name $script $expected]
    fix_testname name
    if {$driver::failures == $before} {
        driver::record [expr {[driver::uses_replicated] ? "passed" : "elsewhere"}] $name
    }
}

proc fail_test {name} {
    incr driver::failures
    driver::record failed $name
}

# The status is nonzero if SQLite's harness finds leaked memory or files, or if
# the test file gives up, as attach.test does for root.
rename exit driver::real_exit
proc exit {{status 0}} {
    if {$status != 0} {fail_test exit-status}
    puts $driver::results finished
    driver::real_exit 0
}

proc driver::is_skipped {line} {
    variable skipped
    foreach range $skipped {
        lassign [split $range -] first last
        if {$first <= $line && $line <= $last} {return 1}
    }
    return 0
}

# An error outside a test would end the file. It counts as a failure of the test
# "line-N" instead, and the remaining commands still run.
proc driver::run {path} {
    set channel [open $path]
    set lines [split [read $channel] \n]
    close $channel
    info script $path
    set command ""
    foreach line $lines {
        incr number
        if {$command eq ""} {set first $number}
        append command $line\n
        # A check after every line of a long command would take quadratic time.
        if {[regexp {^\s+\S} $line] && $number > $first + 100} continue
        if {![info complete $command]} continue
        if {[is_skipped $first]} {set command ""}
        switch [catch {uplevel #0 $command} message] {
            1 {
                puts "\nline-$first...\nError: $message"
                fail_test line-$first
            }
            2 return
        }
        set command ""
    }
    uplevel #0 $command
}

driver::run $argv0
finish_test
